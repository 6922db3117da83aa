package transport

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// logger passes Raft's messages to slog at the debug level. One node that is down would otherwise cause an error in
// each of many groups, although the cluster status already reports it.
type logger struct {
	hclog.Logger // the methods that Raft does not call
	to           *slog.Logger
}

// NewLogger returns a logger for raft.Config.
func NewLogger(to *slog.Logger) hclog.Logger { return &logger{hclog.NewNullLogger(), to} }

func (l *logger) log(level slog.Level, msg string, args []any) {
	if !l.to.Enabled(context.Background(), level) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(f[0].(string), f[1:]...)
		}
	}
	l.to.Log(context.Background(), level, "raft: "+msg, args...)
}

// Debug implements hclog.Logger.
func (l *logger) Debug(msg string, args ...any) { l.log(slog.LevelDebug-4, msg, args) }

// Info implements hclog.Logger.
func (l *logger) Info(msg string, args ...any) { l.log(slog.LevelDebug, msg, args) }

// Warn implements hclog.Logger.
func (l *logger) Warn(msg string, args ...any) { l.log(slog.LevelDebug, msg, args) }

// Error implements hclog.Logger.
func (l *logger) Error(msg string, args ...any) { l.log(slog.LevelDebug, msg, args) }

// With implements hclog.Logger.
func (l *logger) With(args ...any) hclog.Logger { return &logger{l.Logger, l.to.With(args...)} }

// Named implements hclog.Logger.
func (l *logger) Named(string) hclog.Logger { return l }
