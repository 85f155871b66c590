package steadhttp

import "net/http"

// Transport sends an action's requests through the host, to the origins that the deploy has granted. The default client
// uses it already. Give it to a library that would make an http.Transport of its own, which has no network.
//
// An error has a stead.Rejection, such as Unavailable. In `go test`, it uses the real network.
type Transport struct{}

// RoundTrip implements http.RoundTripper.
func (Transport) RoundTrip(request *http.Request) (*http.Response, error) { return roundTrip(request) }
