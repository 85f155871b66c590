package main

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"stead"
	"stead/steadhttp"

	tck "example.com/tck-model/gen/stead/tck/v1"
	workflow "example.com/tck-model/gen/stead/workflow/v1"
	_ "example.com/tck-model/marking"
)

var startFlow = stead.NewMethod[*tck.Flow, *workflow.Status]("stead.tck.v1.FlowModel/Start")

func init() {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /site/echo", echo)
	mux.HandleFunc("GET /site/fetch", fetch)
	mux.HandleFunc("POST /site/flows/{id}", flow)
	mux.HandleFunc("POST /site/overlap", overlap)
	steadhttp.Handle("site", "/site", mux)
}

func echo(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if failed(w, err) {
		return
	}
	w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
	w.WriteHeader(http.StatusCreated)
	w.Write(body)
}

func fetch(w http.ResponseWriter, r *http.Request) {
	response, err := http.Get(r.FormValue("url"))
	if failed(w, err) {
		return
	}
	defer response.Body.Close()
	io.Copy(w, response.Body)
}

// flow starts a workflow whose step is an entity of this module.
func flow(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	step := &tck.FlowStep{Id: id, Actions: emit(id, "stepped").Actions}
	_, err := startFlow.Call(r.Context(), &tck.Flow{Id: id, Steps: []*tck.FlowStep{step}})
	failed(w, err)
}

// overlap has goroutines sleep and then call an entity.
func overlap(w http.ResponseWriter, r *http.Request) {
	const pause = 50 * time.Millisecond
	start := time.Now()
	var running sync.WaitGroup
	for range 3 {
		running.Add(1)
		go func() {
			defer running.Done()
			time.Sleep(pause)
			_, err := two.Call(r.Context(), emit("overlap", "x"))
			failed(w, err)
		}()
	}
	running.Wait()
	response, err := two.Call(r.Context(), emit("overlap", "."))
	if !failed(w, err) {
		fmt.Fprint(w, response.Message, time.Since(start) >= pause)
	}
}

func failed(w http.ResponseWriter, err error) bool {
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
	return err != nil
}
