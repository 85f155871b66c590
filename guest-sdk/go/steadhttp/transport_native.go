//go:build !wasip1

package steadhttp

import "net/http"

// A later default may wrap Transport, which would then call itself.
var network = http.DefaultTransport

func roundTrip(request *http.Request) (*http.Response, error) {
	return network.RoundTrip(request)
}
