package steadhttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"

	"stead"
	"stead/internal/abi"
	"stead/internal/core"
)

const uploadPieceBytes = 64 << 10

// The host manages its connections itself, and refuses these.
var connectionHeaders = []string{"Connection", "Content-Length", "Host", "Keep-Alive", "Te", "Transfer-Encoding"}

// Libraries assert that the default is an *http.Transport, so it stays one. It changes in place, because a package may
// have put it into a client already.
func init() {
	transport, isPlain := http.DefaultTransport.(*http.Transport)
	if !isPlain {
		// The wrapper stays, because it may sign or refuse requests.
		fmt.Fprintf(os.Stderr, "warning: a dependency has set http.DefaultTransport to a %T, which has no network; "+
			"set it again in your init, with steadhttp.Transport{} as its base\n", http.DefaultTransport)
		return
	}
	*transport = http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("a module has no sockets; give the client steadhttp.Transport{}")
	}}
	transport.RegisterProtocol("http", Transport{})
	transport.RegisterProtocol("https", Transport{})
}

func roundTrip(request *http.Request) (*http.Response, error) {
	turn := core.Running
	if turn == nil {
		panic("only the handler of an action can send an HTTP request")
	}
	response, err := awaitResponse(turn, request)
	if err != nil {
		// Turn.Watch cannot tell whether the handler drops this error, because net/http itself may read it.
		turn.Host.Warn(fmt.Sprintf("a request to %s failed with the code %v", request.URL.Host, stead.CodeOf(err)))
	}
	return response, err
}

func awaitResponse(turn *core.Turn, request *http.Request) (*http.Response, error) {
	operation := "the request to " + request.URL.Host
	if err := errors.Join(turn.MayWait(operation), checkSendable(request)); err != nil {
		if request.Body != nil {
			request.Body.Close()
		}
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(request.Context())
	task := send(ctx, request, cancel)
	end := func() {
		cancel(nil)
		abi.Close(task.Number)
	}
	head := task.Await(ctx)
	if late := turn.MayWait(operation); late != nil {
		head.Err = late
	}
	if head.Err != nil {
		end()
		return nil, head.Err
	}
	response := responseOf(request, head)
	source := &body{onClose: end, next: func() ([]byte, error) {
		read := abi.Read(task.Number).Await(ctx)
		if read.Err != nil {
			end()
		}
		return read.Data, read.Err
	}}
	response.Body = watchSource(turn, request.URL.Host, source)
	return response, nil
}

func checkSendable(request *http.Request) error {
	if request.Host != "" && request.Host != request.URL.Host {
		return errors.New("the host sends the header Host of the request's URL; leave Request.Host empty")
	}
	if len(request.Trailer) > 0 {
		return errors.New("the host sends no trailers; leave Request.Trailer empty")
	}
	return context.Cause(request.Context())
}

func send(ctx context.Context, request *http.Request, fail func(error)) abi.Task {
	// The client has made a header of the URL's password.
	url := request.URL.Scheme + "://" + request.URL.Host + request.URL.RequestURI()
	headers := headersOf(request)
	if request.Body == nil || request.Body == http.NoBody {
		return abi.Open(request.Method, url, headers)
	}
	if request.ContentLength > 0 {
		headers = append(headers, core.Entry{Name: "content-length", Value: strconv.FormatInt(request.ContentLength, 10)})
	}
	task := abi.Upload(request.Method, url, headers)
	go func() {
		defer request.Body.Close()
		if err := upload(ctx, task.Number, request.Body); err != nil {
			fail(fmt.Errorf("reading the request's body: %w", err))
			abi.Close(task.Number)
		}
	}()
	return task
}

// upload returns only the body's errors. If the host takes no more, the request's own task says why.
func upload(ctx context.Context, task uint32, body io.Reader) error {
	buffer := make([]byte, uploadPieceBytes)
	for {
		size, err := body.Read(buffer)
		if size > 0 && abi.Write(task, buffer[:size]).Await(ctx).Err != io.EOF {
			return nil
		}
		if err == io.EOF {
			abi.Write(task, nil)
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// In the contract, each character of a header's value is one byte.
func headersOf(request *http.Request) (headers []core.Entry) {
	for _, name := range slices.Sorted(maps.Keys(request.Header)) {
		if slices.Contains(connectionHeaders, http.CanonicalHeaderKey(name)) {
			continue
		}
		for _, value := range request.Header[name] {
			var chars []rune
			for _, octet := range []byte(value) {
				chars = append(chars, rune(octet))
			}
			headers = append(headers, core.Entry{Name: name, Value: string(chars)})
		}
	}
	return headers
}

func responseOf(request *http.Request, head abi.Finished) *http.Response {
	header := http.Header{}
	for _, entry := range head.Headers {
		var octets []byte
		for _, char := range entry.Value {
			octets = append(octets, byte(char))
		}
		header.Add(entry.Name, string(octets))
	}
	return &http.Response{
		Status:        strconv.Itoa(head.Status) + " " + http.StatusText(head.Status),
		StatusCode:    head.Status,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        header,
		ContentLength: lengthOf(header),
		Request:       request,
	}
}
