package providers

import (
	"context"
	"io"
	"log/slog"
	"net/url"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/stretchr/testify/require"
)

func TestConsulTimeoutIsReportedUntilNextAttemptEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Set{}
		p := &provider{Config: new(consul.DefaultSDConfig), set: s}
		log := slog.New(failureHandler{slog.NewTextHandler(io.Discard, nil), p, "web"})
		nextTimeout := time.Now().Add(consulRetryInterval + consulRequestTimeout)

		log.Error("Error refreshing service", "err", &url.Error{Err: syscall.ECONNREFUSED})
		require.Empty(t, s.Failures(nextTimeout), "a restart of Consul must be reported only briefly")

		log.Error("Error refreshing service", "err", &url.Error{Err: context.DeadlineExceeded})
		require.Len(t, s.Failures(nextTimeout), 1)
		require.Empty(t, s.Failures(time.Now().Add(3*time.Minute)), "a single timeout must not fire the alert")
	})
}

func TestErrorOfDerivedLoggerIsReported(t *testing.T) {
	s := &Set{}
	p := &provider{Config: new(consul.DefaultSDConfig), set: s}
	log := slog.New(failureHandler{slog.NewTextHandler(io.Discard, nil), p, "web"})
	now := time.Now()
	log.With("datacenter", "dc1").Error("Error refreshing service", "err", io.EOF)
	require.Len(t, s.Failures(now), 1)
}
