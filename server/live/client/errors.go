package client

import (
	"errors"
	"fmt"
)

// Errors that callers can test for with errors.Is.
var (
	// ErrBadOptions means that a URL or an option is invalid.
	ErrBadOptions = errors.New("invalid live client options")
	// ErrClosed means that the client or the subscription was closed.
	ErrClosed = errors.New("live client is closed")
	// ErrRefused means that the server rejected the client. Retrying does not help.
	ErrRefused = errors.New("the server rejected the connection")
)

// errReloadRejected means that the HTTP API rejected a request permanently, regardless of its time range.
var errReloadRejected = errors.New("the query was rejected")

// Error is an error that the server reported for a subscription or a step.
type Error struct {
	Type    string // as in the HTTP API: bad_data, execution, timeout, unavailable, internal; or limit
	Message string
}

func (e *Error) Error() string { return fmt.Sprintf("%s: %s", e.Type, e.Message) }

// passing reports whether it may go away by itself.
func (e *Error) passing() bool {
	return e.Type == "unavailable" || e.Type == "timeout" || e.Type == "internal" || e.Type == "canceled"
}
