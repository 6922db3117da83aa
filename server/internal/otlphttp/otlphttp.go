package otlphttp

import (
	"encoding/json"
	"strings"

	"github.com/valyala/fasthttp"
	"google.golang.org/protobuf/encoding/protowire"
)

// The content types of OTLP/HTTP.
const (
	Protobuf = "application/x-protobuf"
	JSON     = "application/json"
)

// ContentType returns the media type of the request in lower case, without parameters.
func ContentType(rc *fasthttp.RequestCtx) string {
	kind, _, _ := strings.Cut(strings.ToLower(string(rc.Request.Header.ContentType())), ";")
	return strings.TrimSpace(kind)
}

// Success responds with an ExportMetricsServiceResponse. Its partial_success field is set if message
// is not empty; rejected is the number of data points that were not stored.
func Success(rc *fasthttp.RequestCtx, rejected int, message string) {
	type partialSuccess struct {
		Rejected int    `json:"rejectedDataPoints,string,omitempty"`
		Message  string `json:"errorMessage"`
	}
	var response struct {
		Partial *partialSuccess `json:"partialSuccess,omitempty"`
	}
	var wire []byte
	if message = strings.ToValidUTF8(message, "?"); message != "" {
		response.Partial = &partialSuccess{rejected, message}
		wire = protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), numberAndText(rejected, message))
	}
	rc.SetStatusCode(fasthttp.StatusOK)
	respond(rc, response, wire)
}

// ConvertError replaces an error response in plain text or in the Prometheus JSON envelope with a
// google.rpc.Status in the encoding of the request. It changes nothing if the response is not an error
// or was already converted, or if the request has neither content type of OTLP.
func ConvertError(rc *fasthttp.RequestCtx) {
	res := &rc.Response
	if kind := ContentType(rc); res.StatusCode() < fasthttp.StatusBadRequest || kind != Protobuf && kind != JSON {
		return
	}
	message := string(res.Body())
	if !strings.HasPrefix(string(res.Header.ContentType()), "text/plain") {
		var envelope struct{ Error string }
		if json.Unmarshal(res.Body(), &envelope) != nil || envelope.Error == "" {
			return
		}
		message = envelope.Error
	}
	status := struct {
		Code    int    `json:"code"`
		Message string `json:"message"`
	}{rpcCode(res.StatusCode()), strings.ToValidUTF8(strings.TrimSpace(message), "?")}
	respond(rc, status, numberAndText(status.Code, status.Message))
}

// numberAndText encodes a message with an integer in field 1 and a string in field 2, which is the
// layout of both google.rpc.Status and ExportMetricsPartialSuccess.
func numberAndText(number int, text string) []byte {
	b := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(number))
	return protowire.AppendString(protowire.AppendTag(b, 2, protowire.BytesType), text)
}

// respond sets the body to v as JSON or to wire, depending on the encoding of the request.
func respond(rc *fasthttp.RequestCtx, v any, wire []byte) {
	kind, body := ContentType(rc), wire
	if kind == JSON {
		body, _ = json.Marshal(v) // Strings and integers cannot fail.
	}
	rc.SetContentType(kind)
	rc.SetBody(body)
}

// The values of google.rpc.Code. They are not imported, so that the server needs no module of gRPC.
const (
	codeInvalidArgument   = 3
	codePermissionDenied  = 7
	codeResourceExhausted = 8
	codeUnimplemented     = 12
	codeInternal          = 13
	codeUnavailable       = 14
	codeUnauthenticated   = 16
)

func rpcCode(httpStatus int) int {
	switch httpStatus {
	case fasthttp.StatusUnauthorized:
		return codeUnauthenticated
	case fasthttp.StatusForbidden:
		return codePermissionDenied
	case fasthttp.StatusNotFound, fasthttp.StatusMethodNotAllowed:
		return codeUnimplemented
	case fasthttp.StatusRequestEntityTooLarge:
		return codeResourceExhausted
	case fasthttp.StatusInternalServerError:
		return codeInternal
	case fasthttp.StatusServiceUnavailable:
		return codeUnavailable
	}
	return codeInvalidArgument
}
