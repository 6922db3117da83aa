package server

import (
	"log/slog"

	"github.com/strandline-db/strandline/server/internal/redact"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
)

// LogHandler returns a handler for the server log. It hides the credentials in URLs and connection strings, adds the
// ID of the request if the context has one, and passes each record to h.
func LogHandler(h slog.Handler) slog.Handler { return reqtrace.Logs(redact.Logs(h)) }
