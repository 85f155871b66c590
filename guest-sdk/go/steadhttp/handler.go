// Package steadhttp connects net/http to Stead. [Handle] serves an http.Handler, and importing the package lets the
// default client of an action send requests. `stead build` imports it into every module that uses net/http.
package steadhttp

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/internal/core"
	"stead/internal/schema"
)

// Handle declares an action that serves a path and all paths below it. Requests keep the prefix in their URL. The name,
// such as "shop.Web", must differ from those of all other deployed functions.
//
// A request's context works with stead.Method.Call and stead.FromContext. It takes this package's options, and
// stead.Deadline and stead.MemoryMaxMiB.
func Handle(name, prefix string, handler http.Handler, options ...stead.Option) *stead.Function {
	site := core.CallSite(0)
	function := core.NewFunction(site, core.Action, name, name)
	function.IsHTTP = true
	function.Set("http-prefix", prefix)
	// A parser makes several copies of a body, which may have 16 MiB.
	function.Set("memory-max-mib", "256")
	if handler == nil {
		handler = http.DefaultServeMux
	}
	function.Handlers["Handle"] = &core.Handler{
		Signature: schema.Signature{StreamsIn: true, StreamsOut: true},
		Site:      site,
		Name:      name,
		Run:       func(_ any, turn *core.Turn) (proto.Message, error) { return nil, serve(handler, turn) },
	}
	for _, option := range options {
		option(function)
	}
	public := &stead.Function{}
	*core.Declaration(public) = function
	return public
}

// HandOver gives the client to a connection or a live method, as a user whom the handler has signed in. Call it before
// anything is written, and return after it. It fails if the method's (stead.allow) refuses the user.
func HandOver(w http.ResponseWriter, r *http.Request, user stead.Claims, call stead.Call) error {
	turn := core.TurnOf(stead.FromContext(r.Context()))
	if response, _ := r.Context().Value(responseKey{}).(*response); response == nil || response.status != 0 {
		panic("HandOver needs a request of an HTTP handler whose response has not begun; return after http.Error")
	}
	target := core.NewTarget(call.Service, call.Method, call.Request, call.Metadata)
	ticket, err := turn.Invoke(r.Context(), call.Service+"/"+call.Method, core.AsUser("HandOver", user, target))
	if err != nil {
		return turn.Watch(err, core.CallSite(0))
	}
	w.Header().Set("Stead-Hand-Over", string(ticket))
	return nil
}

// StatusOf returns the HTTP status that the host gives to an error of a call, such as 404 for NotFound.
func StatusOf(err error) int {
	switch stead.CodeOf(err) {
	case stead.OK:
		return http.StatusOK
	case stead.Canceled:
		return 499
	case stead.InvalidArgument, stead.FailedPrecondition, stead.OutOfRange:
		return http.StatusBadRequest
	case stead.DeadlineExceeded:
		return http.StatusGatewayTimeout
	case stead.NotFound:
		return http.StatusNotFound
	case stead.AlreadyExists, stead.Aborted:
		return http.StatusConflict
	case stead.PermissionDenied:
		return http.StatusForbidden
	case stead.ResourceExhausted:
		return http.StatusTooManyRequests
	case stead.Unimplemented:
		return http.StatusNotImplemented
	case stead.Unavailable:
		return http.StatusServiceUnavailable
	case stead.Unauthenticated:
		return http.StatusUnauthorized
	}
	return http.StatusInternalServerError
}

// BodyMaxBytes limits a request's body. The default is 16 MiB.
func BodyMaxBytes(limit int64) stead.Option {
	return setting("body-max-bytes", strconv.FormatInt(limit, 10))
}

// Timeout limits the time until the head of the response, to at most ten minutes. The default is 30 seconds.
func Timeout(limit time.Duration) stead.Option {
	return setting("timeout-ms", strconv.FormatInt(limit.Milliseconds(), 10))
}

// CrossSiteForms lets pages of other origins post forms to the handler.
func CrossSiteForms() stead.Option { return setting("cross-site-forms", "true") }

// UserClaim names the claim that stands for "sub" in CallAs and HandOver.
func UserClaim(name string) stead.Option { return setting("user-claim", name) }

// Grants has the fields of the option (stead.needs).
type Grants struct {
	Origins []string `json:"origins,omitempty"`
	Secrets []string `json:"secrets,omitempty"`
	// OtherOrigins asks each deploy for at least one origin of its choice.
	OtherOrigins bool `json:"other_origins,omitempty"`
}

// Needs declares the grants that a deploy must give.
func Needs(grants Grants) stead.Option { return setting("needs", asJSON(grants)) }

// Limits has the fields of the option (stead.limit). A rate is written like "60/min".
type Limits struct {
	Rate        []string `json:"rate,omitempty"`
	Concurrency int      `json:"concurrency,omitempty"`
	FromStart   bool     `json:"from_start,omitempty"`
	PerCaller   []string `json:"per_caller,omitempty"`
	PerAddress  []string `json:"per_address,omitempty"`
}

// Limit declares the handler's rate limits.
func Limit(limits Limits) stead.Option { return setting("limit", asJSON(limits)) }

func asJSON(value any) string {
	// Strings, integers and bools cannot fail.
	encoded, _ := json.Marshal(value)
	return string(encoded)
}

func setting(name, value string) stead.Option {
	site := core.CallSite(1)
	return func(function *core.Function) {
		if !function.IsHTTP {
			function.Fail(site, "this option is for steadhttp.Handle; %s has its options in its .proto", function.Service)
		}
		function.Set(name, value)
	}
}
