package wire

// The field numbers of stead/web/v1/web.proto.
const (
	HeaderName  = 1
	HeaderValue = 2

	RequestMethod        = 1
	RequestScheme        = 2
	RequestAuthority     = 3
	RequestTarget        = 4
	RequestHeaders       = 5
	RequestBody          = 6
	RequestMore          = 7
	RequestClientAddress = 8
	RequestVersion       = 9

	ResponseStatus  = 1
	ResponseHeaders = 2
	ResponseBody    = 3
	ResponseMore    = 4

	UserCallService = 1
	UserCallMethod  = 2
	UserCallPayload = 3
	UserCallClaims  = 4
)

// Header makes a stead.web.v1.Header.
func Header(name, value string) Message {
	return Message{}.With(HeaderName, []byte(name)).With(HeaderValue, []byte(value))
}
