package rpc

import (
	"context"
	"log/slog"

	"go.opentelemetry.io/otel/trace"

	"github.com/strandline-db/strandline/shard/model"
)

// Origin is for whom a peer is asked. Its zero value is for what a node asks of its own accord.
//
// The id of a user's request goes as a message of KindRequest with the number 0, before the message
// that it belongs to. It also precedes the KindTrace of that message.
//
// The group of that message is groupRule if the read is for a rule.
type Origin struct {
	request string
	rule    bool
	span    trace.Span // may be nil
}

const groupRule = 1

type ruleKey struct{}

// WithRule returns a context whose requests to other nodes are marked as the reads of a rule.
func WithRule(ctx context.Context) context.Context { return context.WithValue(ctx, ruleKey{}, true) }

// IsRule reports whether ctx is from WithRule, or from Message.Identified for a marked request.
func IsRule(ctx context.Context) bool { return ctx.Value(ruleKey{}) != nil }

// OriginOf returns the request and the span that ctx belongs to.
func OriginOf(ctx context.Context) Origin {
	id := model.RequestOf(ctx)
	return Origin{id[:min(len(id), model.MaxRequestID)], IsRule(ctx), trace.SpanFromContext(ctx)}
}

// Identified returns a context with the id of the user's request for which the node from has sent m,
// and a respond that logs a failure. That is for debugging: most are mended by another attempt, and
// the user is told of the others.
func (m *Message) Identified(ctx context.Context, log *slog.Logger, from string, respond func([]byte, error)) (context.Context, func([]byte, error)) {
	if m.rule {
		ctx = WithRule(ctx)
	}
	if m.request == "" {
		return ctx, respond
	}
	named, kind := context.WithValue(ctx, model.RequestKey{}, m.request), m.Kind
	if !log.Enabled(named, slog.LevelDebug) {
		return named, respond
	}
	return named, func(b []byte, err error) {
		if err != nil {
			log.DebugContext(named, "cluster: request from another node failed", "for", from, "task", tasks[kind], "err", err)
		}
		respond(b, err)
	}
}
