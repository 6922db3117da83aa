package remotewrite

import (
	"errors"
	"fmt"
	"net/http"
)

// ErrNotReceiver means that a request was redirected to a GET request or returned a web page, such as a login form.
var ErrNotReceiver = errors.New("the URL is not a remote write endpoint, because it returned a web page or a redirect; check the URL and the credentials")

// StatusError is a response that neither accepts a request nor rejects its samples.
type StatusError struct {
	Code int
	Body string // truncated
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("the receiver returned HTTP status %d %s: %s", e.Code, http.StatusText(e.Code), e.Body)
}
