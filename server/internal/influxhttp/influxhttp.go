package influxhttp

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/httpjson"
)

// The paths of the InfluxDB API that require credentials.
const (
	PathWrite  = "/write"
	PathWrite2 = "/api/v2/write"
	PathWrite3 = "/api/v3/write_lp"
	PathQuery  = "/query"
	// Prefix can precede the paths of the 1.x and 2.x APIs, as in VictoriaMetrics.
	Prefix = "/influx"
)

// version is the InfluxDB version that is reported to clients. 1.8 is the first that has the write and
// health endpoints of both APIs.
const version = "1.8.0"

// IsWritePath reports whether path accepts line protocol.
func IsWritePath(path string) bool {
	rest := strings.TrimPrefix(path, Prefix)
	return rest == PathWrite || rest == PathWrite2 || path == PathWrite3
}

// IsPath reports whether path is PathQuery or accepts line protocol.
func IsPath(path string) bool {
	return IsWritePath(path) || strings.TrimPrefix(path, Prefix) == PathQuery
}

// IsGetQuery reports whether a request is an InfluxQL statement sent with GET. Without the parameter q,
// PathQuery is a view of the web UI.
func IsGetQuery(method string, u *fasthttp.URI) bool {
	return method == fasthttp.MethodGet && string(u.Path()) == PathQuery && u.QueryArgs().Has("q")
}

func setVersion(rc *fasthttp.RequestCtx) {
	rc.Response.Header.Set("X-Influxdb-Version", version)
	rc.Response.Header.Set("X-Influxdb-Build", "OSS")
}

// Ping responds to /ping.
func Ping(rc *fasthttp.RequestCtx) {
	setVersion(rc)
	if v := string(rc.QueryArgs().Peek("verbose")); v == "" || v == "0" || v == "false" {
		rc.SetStatusCode(fasthttp.StatusNoContent)
		return
	}
	httpjson.Write(rc, fasthttp.StatusOK, map[string]string{"version": version})
}

// Health responds to /health. InfluxDB clients and clients that accept JSON get InfluxDB's health
// document, and all others get plain text. Some InfluxDB clients send no Accept header.
func Health(rc *fasthttp.RequestCtx) {
	setVersion(rc)
	h := &rc.Request.Header
	if !bytes.Contains(h.Peek("Accept"), []byte("application/json")) && !bytes.Contains(bytes.ToLower(h.UserAgent()), []byte("influx")) {
		rc.SetBodyString("healthy\n")
		return
	}
	httpjson.Write(rc, fasthttp.StatusOK, map[string]any{"name": "strandline", "message": "healthy", "status": "pass", "checks": []any{}, "version": version})
}

// Ready responds to /ready for a server that is ready.
func Ready(rc *fasthttp.RequestCtx) {
	setVersion(rc)
	httpjson.Write(rc, fasthttp.StatusOK, map[string]string{"status": "ready"})
}

// Finish completes the response to a path of IsPath. It adds the version headers, and moves the text of
// an error to the JSON field that clients log: message in the 2.x API, and error in the others. The
// error may be plain text or in the Prometheus envelope. Calling Finish again changes nothing.
func Finish(rc *fasthttp.RequestCtx) {
	setVersion(rc)
	res := &rc.Response
	status := res.StatusCode()
	if status < fasthttp.StatusBadRequest {
		return
	}
	var body map[string]string
	if !bytes.HasPrefix(res.Header.ContentType(), []byte("application/json")) || json.Unmarshal(res.Body(), &body) != nil {
		body = map[string]string{}
	}
	text := cmp.Or(body["message"], body["error"], strings.TrimSpace(string(res.Body())))
	if bytes.HasSuffix(rc.Path(), []byte(PathWrite2)) {
		body["code"], body["message"] = errorCode(status), text
	} else {
		body["error"] = text
	}
	httpjson.Write(rc, status, body)
}

// errorCode returns the code of the 2.x API for an HTTP status.
func errorCode(status int) string {
	switch {
	case status == fasthttp.StatusUnauthorized:
		return "unauthorized"
	case status == fasthttp.StatusForbidden:
		return "forbidden"
	case status >= fasthttp.StatusInternalServerError:
		return "unavailable"
	}
	return "invalid"
}
