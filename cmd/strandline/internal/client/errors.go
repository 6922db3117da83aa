package client

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// ErrFailed means that the server rejected a request, or that its response cannot be parsed.
var ErrFailed = errors.New("request failed")

// TimeoutError means that a request received no data for too long.
type TimeoutError struct {
	Server string // the URL without its password
	Path   string
	After  time.Duration
	Alive  bool // the server responded to health checks
}

func (e *TimeoutError) Error() string {
	if e.Alive {
		return fmt.Sprintf("no response from %s for %s, although it responds to health checks (request to %s); "+
			"check its server log and any proxy, specify a node instead of a load balancer, or increase --response-timeout", e.Server, e.After, e.Path)
	}
	return fmt.Sprintf("no response from %s for %s, not even to health checks; "+
		"check whether the server is paused, overloaded or unreachable, or increase --response-timeout", e.Server, e.After)
}

// withTLSHint adds the remedy to the error of a request that the server's TLS settings may have caused.
func (c *Client) withTLSHint(req *http.Request, err error) error {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w; add a private CA to the system's trust store, or on Linux set SSL_CERT_FILE to its certificate file", err)
	}

	// A TLS server closes a connection that starts with a plain request.
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	if closed && req.URL.Scheme == "http" && !c.Responded() {
		return fmt.Errorf("%w; if the server uses TLS, start its URL with https://", err)
	}
	return err
}

// StatusError is a response with a status other than 2xx.
type StatusError struct {
	Code       int
	RetryAfter time.Duration // 0 if the response requests no delay
	Err        error         // describes the response
}

// NewStatusError returns the error for a response. err describes it.
func NewStatusError(code int, header http.Header, err error) *StatusError {
	return &StatusError{Code: code, RetryAfter: parseRetryAfter(header.Get("Retry-After"), time.Now()), Err: err}
}

func (e *StatusError) Error() string { return e.Err.Error() }

func (e *StatusError) Unwrap() error { return e.Err }

// readStatusError returns the error for a response that need not have the envelope of the API.
func readStatusError(path string, res *http.Response) *StatusError {
	text, _ := io.ReadAll(io.LimitReader(res.Body, 1024)) // The status is enough if this fails.
	return NewStatusError(res.StatusCode, res.Header, fmt.Errorf("%s returned %s: %s", path, res.Status, strings.TrimSpace(string(text))))
}

// StatusOf returns the status of the response that caused an error, or 0 if there is none.
func StatusOf(err error) int {
	if status, ok := errors.AsType[*StatusError](err); ok {
		return status.Code
	}
	return 0
}

// IsTimeout reports whether an error wraps a TimeoutError.
func IsTimeout(err error) bool {
	_, ok := errors.AsType[*TimeoutError](err)
	return ok
}

// mayHaveRun reports whether the server may have received a request that has failed without its response.
func mayHaveRun(err error) bool {
	if code := StatusOf(err); code != 0 {
		return code == http.StatusBadGateway || code == http.StatusGatewayTimeout
	}
	return IsTimeout(err) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

// IsTemporary reports whether the same request may succeed later.
func IsTemporary(err error) bool {
	if code := StatusOf(err); code != 0 {
		return code == http.StatusRequestTimeout || code == http.StatusTooManyRequests || code/100 == 5 && code != http.StatusNotImplemented
	}
	_, noResponse := errors.AsType[*url.Error](err)
	_, disconnected := errors.AsType[*net.OpError](err)
	return noResponse || disconnected || IsTimeout(err) || errors.Is(err, io.ErrUnexpectedEOF)
}

// parseRetryAfter parses seconds or a date. It returns 0 for anything else.
func parseRetryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(0, at.Sub(now))
	}
	return 0
}
