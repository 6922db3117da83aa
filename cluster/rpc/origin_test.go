package rpc

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
)

// requestLog notes the request of each line.
type requestLog struct {
	slog.Handler
	requests []string
}

// Enabled implements slog.Handler.
func (*requestLog) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (l *requestLog) Handle(ctx context.Context, _ slog.Record) error {
	l.requests = append(l.requests, model.RequestOf(ctx))
	return nil
}

// TestOrigin: of the messages in a frame each is logged with its own request when it fails, and one
// that is for no request does not take that of its neighbour.
func TestOrigin(t *testing.T) {
	longest := strings.Repeat("x", model.MaxRequestID)
	var frame []byte
	for _, id := range []string{"a", "", longest + "x", "succeeds"} {
		m := &Message{Kind: KindWrite, Data: []byte(id)}
		linkOver(nil).Trace(OriginOf(context.WithValue(t.Context(), model.RequestKey{}, id)), m)
		frame = m.append(frame)
	}
	log, answers := &requestLog{}, 0
	err := EachMessage(frame, false, func(m *Message) {
		_, respond := m.Identified(t.Context(), slog.New(log), "n1", func([]byte, error) { answers++ })
		if string(m.Data) == "succeeds" {
			respond(nil, nil)
		} else {
			respond(nil, ErrDown)
		}
	})
	if err != nil || answers != 4 || !slices.Equal(log.requests, []string{"a", longest}) {
		t.Errorf("%d answers, logged for %q: %v", answers, log.requests, err)
	}
}

// TestOriginBytes: earlier versions need messages of the number 0, and the trace last.
func TestOriginBytes(t *testing.T) {
	got := (&Message{Kind: KindWrite, ID: 7, Group: 3, request: "r", trace: []byte("t")}).append(nil)
	want := []byte{byte(KindRequest), 0, 0, 1, 'r', byte(KindTrace), 0, 0, 1, 't', byte(KindWrite), 7, 3, 0}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
