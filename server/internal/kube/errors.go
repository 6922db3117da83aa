package kube

import (
	"errors"
	"net/url"
)

// The causes that Reason distinguishes.
var (
	// errUnsupported means that an object has a field that Strandline does not implement.
	errUnsupported = errors.New("unsupported field")
	// errForbidden means that an object refers to a file that it may not use.
	errForbidden = errors.New("file access denied")
	// errReference means that a key of a Secret or a ConfigMap cannot be read.
	errReference = errors.New("unresolved reference")
)

// Reason classifies the error of an object, for use as a label value.
func Reason(err error) string {
	switch {
	case errors.Is(err, errUnsupported):
		return "unsupported_field"
	case errors.Is(err, errForbidden):
		return "file_access_denied"
	case errors.Is(err, errReference):
		return "unresolved_reference"
	}
	return "invalid_value"
}

// withoutURL removes the URL from a connection error. It is long, and the error is also reported for other objects.
func withoutURL(err error) error {
	if transport, ok := errors.AsType[*url.Error](err); ok {
		return transport.Err
	}
	return err
}
