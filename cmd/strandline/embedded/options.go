package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Options configure [Open]. A nil *Options or a zero field selects the default.
type Options struct {
	// Gatherer has the program's metrics, such as prometheus.DefaultGatherer. They are stored with the labels job="app"
	// and instance="embedded". Default: only the samples of Write and the HTTP API are stored.
	Gatherer prometheus.Gatherer
	// GatherInterval is the time between two calls of Gatherer. Default: 15 seconds.
	GatherInterval time.Duration

	// Files has Prometheus rule files in the directory rules, dashboards in the directory dashboards, and SLOs in the
	// file slo.yml. It is usually an embed.FS. Users can add more of each in the web UI. The data directory keeps a
	// copy, which the strandline binary uses if it opens that directory.
	Files fs.FS
	// OnAlert is called when an alert starts firing and when it resolves. That includes the built-in alerts about
	// Strandline itself, such as a full disk. Within about a minute of a restart, it is called again for the alerts that still fire.
	//
	// The calls are sequential, and can begin before Open returns. A call that returns an error or panics is repeated
	// later. OnAlert must return when ctx is canceled, after one minute or by Close.
	OnAlert func(ctx context.Context, a Alert) error
	// ExternalURL is the URL at which browsers reach [DB.Handler], such as https://example.com/metrics/ui. It is needed
	// for Alert.URL, and behind a proxy that changes the Host header.
	ExternalURL string

	// Retention is how long samples are kept. Negative: forever. Default: the value that the directory was last
	// opened with, or 395 days. A large reduction of it or of MaxBytes waits for [DB.ConfirmRetention].
	Retention time.Duration
	// MaxBytes is the maximum size of the stored samples, above which the oldest are deleted. The WAL, which holds
	// up to two hours of samples, needs additional space. Negative: no limit. Default: the value that the directory was
	// last opened with, or no limit. Messages call this limit retention-bytes.
	MaxBytes int64

	// Logger receives the log. Default: warnings and errors are written to standard error.
	Logger *slog.Logger
}

func (o *Options) ensureDefaults() {
	o.GatherInterval = cmp.Or(o.GatherInterval, 15*time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
}

// validate reports all invalid options.
func (o *Options) validate() error {
	_, err := o.externalURL()
	if o.GatherInterval < time.Millisecond {
		err = errors.Join(err, fmt.Errorf("Options.GatherInterval is %v; use a duration of at least 1ms, such as 15*time.Second", o.GatherInterval))
	}
	// A number without a unit would delete all samples.
	if o.Retention > 0 && o.Retention < time.Minute {
		err = errors.Join(err, fmt.Errorf("Options.Retention is %v; use a duration of at least 1m, such as 30*24*time.Hour", o.Retention))
	}
	if o.MaxBytes > 0 && o.MaxBytes < 1<<20 {
		err = errors.Join(err, fmt.Errorf("Options.MaxBytes is %d; use at least 1<<20 bytes", o.MaxBytes))
	}
	return err
}

// externalURL returns ExternalURL without a trailing slash, or nil if it is not set.
func (o *Options) externalURL() (*url.URL, error) {
	if o.ExternalURL == "" {
		return nil, nil
	}
	u, err := url.Parse(strings.TrimRight(o.ExternalURL, "/"))
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("Options.ExternalURL is %q; use an absolute URL such as https://example.com/metrics/ui", o.ExternalURL)
	}
	return u, nil
}
