package tracing

import (
	"log/slog"

	"github.com/strandline-db/strandline/server/internal/reqtrace"
)

// Tracer records the spans of requests. A nil Tracer records none. It is safe for concurrent use.
type Tracer = reqtrace.Tracer

// HeaderRequest is the header that has the ID of a request, in requests and responses.
const HeaderRequest = reqtrace.HeaderRequest

// Logs adds the ID of a request to the records that are logged with its context.
func Logs(h slog.Handler) slog.Handler { return reqtrace.Logs(h) }
