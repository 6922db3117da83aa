package writeoutcome

import (
	"net/netip"
	"strings"

	"github.com/valyala/fasthttp"
)

// maxUserAgent is the number of bytes of a User-Agent header that are kept.
const maxUserAgent = 64

// IsRemoteWrite reports whether a request has the header that the remote write protocol requires of senders.
func IsRemoteWrite(h *fasthttp.RequestHeader) bool {
	return len(h.Peek("X-Prometheus-Remote-Write-Version")) > 0
}

// IsMisdirected reports whether a request to an unknown path is a write of metrics. OpenTelemetry SDKs also send traces and
// logs to the same server, which are not.
func IsMisdirected(rc *fasthttp.RequestCtx) bool {
	path := string(rc.Path())
	namesMetrics := strings.Contains(path, "metrics") || strings.Contains(path, "write")
	return namesMetrics && (rc.IsPost() || rc.IsPut()) && isFromMetricsClient(&rc.Request.Header)
}

// hasToken reports whether a request presents a token, whether or not that is valid.
func hasToken(h *fasthttp.RequestHeader) bool {
	scheme, _, _ := strings.Cut(string(h.Peek("Authorization")), " ")
	return strings.EqualFold(scheme, "Bearer") || strings.EqualFold(scheme, "Token")
}

// isFromMetricsClient reports whether the headers of a write are those of an agent or a client library for metrics.
func isFromMetricsClient(h *fasthttp.RequestHeader) bool {
	if IsRemoteWrite(h) {
		return true
	}

	// These cover the clients of OTLP, the Pushgateway and InfluxDB.
	description := strings.ToLower(string(h.ContentType()) + " " + string(h.UserAgent()))
	for _, sign := range []string{"protobuf", "version=0.0.4", "openmetrics", "otel", "opentelemetry", "telegraf", "influx", "vector/"} {
		if strings.Contains(description, sign) {
			return true
		}
	}
	return false
}

// AddressOf returns the IP address of the sender, or "" if it is unknown. It trusts X-Forwarded-For, because the address
// only names a sender and grants nothing.
func AddressOf(rc *fasthttp.RequestCtx) string {
	first, _, _ := strings.Cut(string(rc.Request.Header.Peek("X-Forwarded-For")), ",")
	if forwarded, err := netip.ParseAddr(strings.TrimSpace(first)); err == nil {
		return forwarded.WithZone("").String()
	}

	ip := rc.RemoteIP()
	if ip.IsUnspecified() {
		return ""
	}
	return ip.String()
}

// UserAgentOf returns the beginning of the User-Agent header.
func UserAgentOf(h *fasthttp.RequestHeader) string {
	agent := h.UserAgent()
	return string(agent[:min(len(agent), maxUserAgent)])
}
