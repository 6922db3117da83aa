package writeoutcome

import "github.com/valyala/fasthttp"

// Outcome is the result of a write request, and the value of the label outcome.
type Outcome string

// The outcomes.
const (
	Stored  Outcome = "stored"
	Partial Outcome = "partial" // some series or lines were rejected, and any others were stored

	// Senders discard the request after these, unless the server's settings are the cause and the status is therefore 503.
	Unauthorized Outcome = "unauthorized"
	Forbidden    Outcome = "forbidden"
	WrongURL     Outcome = "wrong_url"
	TooLarge     Outcome = "too_large"
	Unsupported  Outcome = "unsupported"
	Invalid      Outcome = "invalid"

	// Senders retry after these.
	Quota       Outcome = "quota"
	OtherTenant Outcome = "other_tenant" // not the first tenant of a server without a tenant label
	Deferred    Outcome = "deferred"     // an import must wait for a flush, which is normal
	Unavailable Outcome = "unavailable"
	Failed      Outcome = "failed"
	OtherBucket Outcome = "other_bucket" // another InfluxDB bucket writes to the same series
	Clock       Outcome = "clock"        // the samples are in the future, unless the server's clock is behind
)

// explanation describes an outcome that the sender or its settings have caused. It returns "" for all others.
func (o Outcome) explanation() string {
	switch o {
	case Partial:
		return "some series or lines are rejected"
	case OtherBucket:
		return "another InfluxDB bucket or retention policy writes to its series; see influx-bucket-label"
	case Clock:
		return "its clock is ahead, or that of the server is behind"
	case Unauthorized:
		return "the credentials are missing, invalid, expired or removed"
	case Forbidden:
		return "the role, team or origin is not permitted"
	case WrongURL:
		return "the host, path or method is wrong"
	case TooLarge:
		return "the requests are too large"
	case Unsupported:
		return "the content type or encoding is not supported"
	case Invalid:
		return "the requests cannot be decoded"
	case OtherTenant:
		return "another tenant has written first, and tenant-label is not set"
	case Quota:
		return "a per-client or tenant limit is exceeded"
	}
	return ""
}

// outcomeKey is the user value of a request that holds the argument of Set.
type outcomeKey struct{}

// Set records the outcome of a request whose status code is ambiguous.
func Set(rc *fasthttp.RequestCtx, o Outcome) { rc.SetUserValue(outcomeKey{}, o) }

// Of returns the outcome of a request to a write endpoint, once it has a response.
func Of(rc *fasthttp.RequestCtx) Outcome {
	if o, ok := rc.UserValue(outcomeKey{}).(Outcome); ok {
		return o
	}

	code := rc.Response.StatusCode()
	switch code {
	case fasthttp.StatusUnauthorized:
		return Unauthorized
	case fasthttp.StatusForbidden:
		return Forbidden
	case fasthttp.StatusNotFound, fasthttp.StatusMethodNotAllowed:
		return WrongURL
	case fasthttp.StatusRequestEntityTooLarge:
		return TooLarge
	case fasthttp.StatusUnsupportedMediaType:
		return Unsupported
	case fasthttp.StatusTooManyRequests:
		return Deferred
	case fasthttp.StatusServiceUnavailable:
		return Unavailable
	}

	switch {
	case code >= fasthttp.StatusInternalServerError:
		return Failed
	case code >= fasthttp.StatusBadRequest:
		return Invalid
	}
	return Stored
}
