package steadhttp

import (
	"context"
	"crypto/tls"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stead"
	"stead/internal/core"
	"stead/internal/wire"
)

// A longer body is streamed. A shorter one leaves whole, so that the host can add its length and an ETag.
const wholeBytesMax = 1 << 20

type responseKey struct{}

// serve returns the last piece of the response as a core.Deferred.
func serve(handler http.Handler, turn *core.Turn) (result error) {
	request, err := readRequest(turn)
	if err != nil {
		return err
	}
	defer func() {
		if value := recover(); value == http.ErrAbortHandler {
			result = &stead.Rejection{Code: stead.Internal, Message: "the handler has aborted its response"}
		} else if value != nil {
			panic(value)
		}
	}()
	w := &response{turn: turn, header: http.Header{}}
	w.watchUpload(request)
	turn.Context = context.WithValue(turn.Context, responseKey{}, w)
	// Only under a server does httputil.ReverseProxy abort a response whose source has failed.
	handler.ServeHTTP(w, request.WithContext(context.WithValue(turn, http.ServerContextKey, &http.Server{})))
	if w.err != nil {
		return w.err
	}
	if err := w.checkSources(); err != nil {
		return err
	}
	last := w.takePiece()
	w.warnOfLateHeaders()
	return core.Deferred(func() core.Answer { return core.Answer{HasReply: true, Reply: last} })
}

func readRequest(turn *core.Turn) (*http.Request, error) {
	head := wire.Message(turn.Payload)
	request := &http.Request{
		Method:     string(head.Get(wire.RequestMethod)),
		Host:       string(head.Get(wire.RequestAuthority)),
		RequestURI: string(head.Get(wire.RequestTarget)),
		RemoteAddr: net.JoinHostPort(string(head.Get(wire.RequestClientAddress)), "0"),
		Proto:      "HTTP/" + string(head.Get(wire.RequestVersion)),
		Header:     http.Header{},
		Body:       http.NoBody,
	}
	var err error
	if request.URL, err = url.ParseRequestURI(request.RequestURI); err != nil {
		return nil, stead.Reject(stead.InvalidArgument, "the request's path is malformed")
	}
	if request.Proto == "HTTP/2" {
		request.Proto = "HTTP/2.0"
	}
	request.ProtoMajor, request.ProtoMinor, _ = http.ParseHTTPVersion(request.Proto)
	if string(head.Get(wire.RequestScheme)) == "https" {
		request.TLS = &tls.ConnectionState{HandshakeComplete: true}
	}
	for _, header := range head.All(wire.RequestHeaders) {
		request.Header.Add(string(header.Get(wire.HeaderName)), string(header.Get(wire.HeaderValue)))
	}
	request.Header.Del("Host")
	if beginning := head.Get(wire.RequestBody); head.Number(wire.RequestMore) != 0 {
		request.ContentLength = lengthOf(request.Header)
		request.Body = &body{piece: beginning, next: turn.Receive}
	} else if len(beginning) > 0 {
		request.ContentLength = int64(len(beginning))
		request.Body = &body{piece: beginning, err: io.EOF}
	}
	return request, nil
}

func lengthOf(header http.Header) int64 {
	length, err := strconv.ParseInt(header.Get("Content-Length"), 10, 64)
	if err != nil {
		return -1
	}
	return length
}

// body reads a request's or a response's body, which the host delivers in pieces.
type body struct {
	piece   []byte
	err     error
	next    func() ([]byte, error)
	onClose func()
}

func (b *body) Read(into []byte) (int, error) {
	for len(b.piece) == 0 {
		if b.err != nil {
			return 0, b.err
		}
		b.piece, b.err = b.next()
	}
	size := copy(into, b.piece)
	b.piece = b.piece[size:]
	return size, nil
}

func (b *body) Close() error {
	if b.onClose != nil {
		b.onClose()
	}
	*b = body{err: http.ErrBodyReadAfterClose}
	return nil
}

// response is a handler's http.ResponseWriter.
type response struct {
	turn   *core.Turn
	header http.Header
	// The status and the headers as they were at WriteHeader.
	status      int
	written     http.Header
	hasSentHead bool
	buffer      []byte
	err         error
	// The bytes that the handler has written so far.
	bodyBytes       int
	failed          *failedSource
	hasUploadFailed bool
}

func (w *response) Header() http.Header { return w.header }

func (w *response) WriteHeader(status int) {
	switch {
	case w.status != 0:
		w.turn.Host.Warn(core.CallSite(0).String() + ": WriteHeader has no effect, because the response has begun")
	case status >= 100 && status < 200 && status != http.StatusSwitchingProtocols:
		// The host sends no interim responses. The final one has their headers too.
	case status < 200 || status > 599:
		panic("the status " + strconv.Itoa(status) + " is not 200 to 599; for a WebSocket, use steadhttp.HandOver")
	default:
		w.status = status
		w.written = w.header.Clone()
	}
}

func (w *response) Write(data []byte) (int, error) {
	w.turn.MustBeOpen("Write")
	w.begin()
	if len(data) > 0 && (w.status == http.StatusNoContent || w.status == http.StatusNotModified) {
		return 0, http.ErrBodyNotAllowed
	}
	taken := 0
	for taken < len(data) && w.err == nil {
		if len(w.buffer) == wholeBytesMax {
			w.Flush()
			continue
		}
		size := min(len(data)-taken, wholeBytesMax-len(w.buffer))
		w.buffer = append(w.buffer, data[taken:taken+size]...)
		taken += size
	}
	w.bodyBytes += taken
	return taken, w.err
}

// Flush implements http.Flusher.
func (w *response) Flush() {
	if w.err == nil {
		w.err = w.turn.Respond(core.Answer{HasReply: true, Reply: w.takePiece().WithNumber(wire.ResponseMore, 1)})
	}
}

// FlushError serves http.ResponseController.
func (w *response) FlushError() error {
	w.Flush()
	return w.err
}

func (w *response) begin() {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
}

func (w *response) takePiece() (piece wire.Message) {
	w.begin()
	if !w.hasSentHead {
		w.hasSentHead = true
		_, hasType := w.written["Content-Type"]
		if !hasType && len(w.buffer) > 0 && w.written.Get("Content-Encoding") == "" {
			w.written.Set("Content-Type", http.DetectContentType(w.buffer))
		}
		piece = piece.WithNumber(wire.ResponseStatus, uint64(w.status))
		for _, name := range slices.Sorted(maps.Keys(w.written)) {
			for _, value := range w.written[name] {
				// As in net/http, a line break cannot begin another header.
				value = strings.ReplaceAll(strings.ReplaceAll(value, "\r", " "), "\n", " ")
				piece = piece.With(wire.ResponseHeaders, wire.Header(name, strings.TrimSpace(value)))
			}
		}
	}
	piece = piece.With(wire.ResponseBody, w.buffer)
	w.buffer = w.buffer[:0]
	return piece
}

func (w *response) warnOfLateHeaders() {
	for name, values := range w.header {
		if !slices.Equal(values, w.written[name]) {
			w.turn.Host.Warn("the header " + name + " is not sent, because the response had begun, and has no trailers")
		}
	}
}
