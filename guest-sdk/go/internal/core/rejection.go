package core

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/anypb"

	"stead/internal/wire"
)

// Code is one of gRPC's status codes.
type Code uint32

// The codes that the SDK itself uses.
const (
	Canceled          Code = 1
	InvalidArgument   Code = 3
	DeadlineExceeded  Code = 4
	ResourceExhausted Code = 8
	Unimplemented     Code = 12
	Internal          Code = 13
)

var codeNames = [...]string{
	"OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS",
	"PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED",
	"INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED",
}

// String returns gRPC's name, such as NOT_FOUND.
func (c Code) String() string {
	if int(c) < len(codeNames) {
		return codeNames[c]
	}
	return "code " + strconv.Itoa(int(c))
}

const retryInfo = "google.rpc.RetryInfo"

// Rejection is an error for the caller. Its fields and methods are public, as stead.Rejection.
type Rejection struct {
	Code    Code
	Message string
	// Details are messages for the caller, at most 16, as in google.rpc.Status.
	Details []*anypb.Any
	// RetryAfter asks for another attempt after this time, whatever the code is.
	RetryAfter time.Duration
}

func (r *Rejection) Error() string { return r.Code.String() + ": " + r.Message }

// Is lets the two errors of package context match their codes, and another rejection match by code and message.
func (r *Rejection) Is(target error) bool {
	if watched, is := target.(*watchedError); is {
		target = watched.Unwrap()
	}
	if other, _ := target.(*Rejection); other != nil {
		return r.Code == other.Code && r.Message == other.Message
	}
	return r.Code == Canceled && target == context.Canceled ||
		r.Code == DeadlineExceeded && target == context.DeadlineExceeded
}

// RejectionOf finds the rejection in an error. It returns nil if there is none.
func RejectionOf(err error) *Rejection {
	var rejection *Rejection
	switch {
	case errors.As(err, &rejection):
		return rejection
	case errors.Is(err, context.Canceled):
		return &Rejection{Code: Canceled, Message: context.Canceled.Error()}
	case errors.Is(err, context.DeadlineExceeded):
		return &Rejection{Code: DeadlineExceeded, Message: context.DeadlineExceeded.Error()}
	}
	return nil
}

// DetailsOf returns the details as the host takes them, with the delay.
func DetailsOf(rejection *Rejection) []Encoded {
	var details []Encoded
	for _, detail := range rejection.Details {
		url := detail.GetTypeUrl()
		details = append(details, Encoded{url[strings.LastIndexByte(url, '/')+1:], detail.GetValue()})
	}
	if after := rejection.RetryAfter; after > 0 {
		delay := wire.Message{}.WithNumber(1, uint64(after/time.Second)).WithNumber(2, uint64(after%time.Second))
		details = append(details, Encoded{retryInfo, wire.Message{}.With(1, delay)})
	}
	return details
}

// NewRejection reads a rejection that the host has passed on.
func NewRejection(code Code, message string, details []Encoded) *Rejection {
	rejection := &Rejection{Code: code, Message: message}
	for _, detail := range details {
		if after := delayOf(detail); after > 0 {
			rejection.RetryAfter = after
			continue
		}
		packed := &anypb.Any{TypeUrl: "type.googleapis.com/" + detail.Type, Value: detail.Data}
		rejection.Details = append(rejection.Details, packed)
	}
	return rejection
}

func delayOf(detail Encoded) time.Duration {
	info := wire.Message(detail.Data)
	if detail.Type != retryInfo || !info.IsValid() || !info.Get(1).IsValid() {
		return 0
	}
	return time.Duration(info.Get(1).Number(1))*time.Second + time.Duration(info.Get(1).Number(2))
}
