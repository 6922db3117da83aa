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

// isFromMetricsClient reports whether the headers of a write identify it as more than a probe of the path.
func isFromMetricsClient(h *fasthttp.RequestHeader) bool {
	if IsRemoteWrite(h) || len(h.Peek("Authorization")) > 0 {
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

// addressOf returns the IP address of the sender, or "" if it is unknown. It trusts X-Forwarded-For, because the address
// only names a sender and grants nothing.
func addressOf(rc *fasthttp.RequestCtx) string {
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

func userAgentOf(h *fasthttp.RequestHeader) string {
	agent := h.UserAgent()
	return string(agent[:min(len(agent), maxUserAgent)])
}
