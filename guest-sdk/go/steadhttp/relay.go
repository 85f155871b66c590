package steadhttp

import (
	"io"
	"net/http"

	"stead"
	"stead/internal/core"
)

// failedSource is a body that failed while a handler read it. Handlers often ignore the error of io.Copy, and their
// clients would then take a part for the whole.
type failedSource struct {
	host       string
	wasRelayed bool
}

// watchSource tells the response of an HTTP handler if this body of another server fails. Other actions get a warning.
func watchSource(turn *core.Turn, host string, source *body) *body {
	w, isHandler := turn.Value(responseKey{}).(*response)
	if !isHandler {
		// Turn.Watch cannot tell whether the action drops the error, because net/http or a decoder may read it.
		source.onFailure(func(err error) {
			if code := stead.CodeOf(err); code != stead.Canceled {
				turn.Host.Warn("a body from " + host + " failed with the code " + code.String())
			}
		})
		return source
	}
	next := source.next
	writtenBefore := w.bodyBytes
	arrived := 0
	source.next = func() ([]byte, error) {
		piece, err := next()
		arrived += len(piece)
		if err != nil && err != io.EOF && (w.failed == nil || !w.failed.wasRelayed) {
			w.failed = &failedSource{host: host, wasRelayed: arrived > 0 && w.bodyBytes-writtenBefore >= arrived}
		}
		return piece, err
	}
	return source
}

// watchUpload notices if the request's own body fails, because the handler may then store a part for the whole.
func (w *response) watchUpload(request *http.Request) {
	if upload, is := request.Body.(*body); is && upload.next != nil {
		upload.onFailure(func(error) { w.hasUploadFailed = true })
	}
}

func (b *body) onFailure(report func(error)) {
	next := b.next
	b.next = func() ([]byte, error) {
		piece, err := next()
		if err != nil && err != io.EOF {
			report(err)
		}
		return piece, err
	}
}

// checkSources returns an error if the response must not end as usual.
func (w *response) checkSources() error {
	if w.hasUploadFailed && w.status < http.StatusBadRequest {
		w.turn.Host.Warn("the request's body failed, but the handler responds with success; check the error of the read")
	}
	if w.failed == nil || w.status >= http.StatusBadRequest {
		return nil
	}
	if w.turn.Err() != nil && w.hasSentHead {
		// The body has failed because the client has gone.
		return w.turn.Err()
	}
	if w.failed.wasRelayed {
		w.turn.Host.Warn("the response is broken off, because it relays a body from " + w.failed.host + " that failed")
		return &stead.Rejection{Code: stead.Unavailable, Message: "the source of the response has failed"}
	}
	w.turn.Host.Warn("a body from " + w.failed.host + " failed, but the response ends as usual; if it lacks a part, " +
		"call panic(http.ErrAbortHandler)")
	return nil
}
