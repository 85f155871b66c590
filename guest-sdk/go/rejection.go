package stead

import (
	"fmt"

	"stead/internal/core"
)

// Code is one of gRPC's status codes. It prints as its name, such as NOT_FOUND.
type Code = core.Code

// The codes have the names and numbers of google.golang.org/grpc/codes. Stead retries Unavailable and Aborted.
const (
	OK Code = iota
	Canceled
	Unknown
	InvalidArgument
	DeadlineExceeded
	NotFound
	AlreadyExists
	PermissionDenied
	ResourceExhausted
	FailedPrecondition
	Aborted
	OutOfRange
	Unimplemented
	Internal
	Unavailable
	DataLoss
	Unauthenticated
)

// Rejection is the error that refuses a call; an entity then stores nothing. Use a pointer to it, and find it in an
// error with errors.As. The caller gets only the rejection, and not the text of an error that wraps it. Its fields are:
//
//	Code       Code
//	Message    string
//	Details    []*anypb.Any  // at most 16, as in google.rpc.Status
//	RetryAfter time.Duration // asks for another attempt after this time, whatever the code is
type Rejection = core.Rejection

// Reject returns an error with a [Rejection], whose message is formatted as by fmt.Errorf. It wraps no other error.
// For errors.Is, rejections with the same code and message are equal, so a sentinel matches the error of a call.
func Reject(code Code, format string, values ...any) error {
	message := fmt.Errorf(format, values...).Error()
	return core.Running.Watch(&Rejection{Code: code, Message: message}, core.CallSite(0))
}

// CodeOf returns the code of a rejection or of a context's error. It is OK for nil, and Unknown for any other error.
func CodeOf(err error) Code {
	if err == nil {
		return OK
	}
	if rejection := core.RejectionOf(err); rejection != nil {
		return rejection.Code
	}
	return Unknown
}
