// Package marking wraps the default transport without importing the SDK, as a package for tracing would.
package marking

import "net/http"

type transport struct{ base http.RoundTripper }

func init() { http.DefaultTransport = transport{http.DefaultTransport} }

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	marked := request.Clone(request.Context())
	marked.Header.Set("X-Mark", "wrapped")
	return t.base.RoundTrip(marked)
}
