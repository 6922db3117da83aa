package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/common/model"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	liveclient "github.com/strandline-db/strandline/server/live/client"
	"github.com/strandline-db/strandline/server/promjson"
	"github.com/strandline-db/strandline/server/textfile"
)

// liveFlags are the flags of the live command.
type liveFlags struct {
	servers               []string
	token, step, backfill string
	samples               bool
	timeout               time.Duration
}

func newLive() *cobra.Command {
	f := liveFlags{timeout: client.DefaultTimeout}
	cmd := &cobra.Command{
		Use:   "live EXPR",
		Short: "Stream the results of a PromQL expression, as a table in a terminal or as JSON lines when piped",
		Example: `  strandline live 'sum by (job) (rate(process_cpu_seconds_total[1m]))' --backfill 1m
  strandline live up --step 5s | jq .samples`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return runLive(ctx, &f, args[0], cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	fl := cmd.Flags()
	fl.StringSliceVar(&f.servers, "server", []string{"http://127.0.0.1:9595"}, "URL of the server, or URLs of several cluster nodes; may contain user:password@ (alias: --url)")
	fl.StringVar(&f.token, "token-file", "", "file that contains a bearer token")
	fl.StringVar(&f.step, "step", "1s", "query resolution step")
	fl.StringVar(&f.backfill, "backfill", "", "how far in the past to start, such as 15m (default: start at the next step)")
	fl.BoolVar(&f.samples, "samples", false, "stream the raw samples of a plain selector as they are stored, instead of evaluating steps")
	timeoutFlag{&f.timeout}.register(fl)
	fl.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "url" {
			name = "server"
		}
		return pflag.NormalizedName(name)
	})
	return cmd
}

// query reads what is to be subscribed to.
func (f *liveFlags) query(expr string) (liveclient.Query, error) {
	q := liveclient.Query{Expr: expr, Samples: f.samples}
	step, err := model.ParseDuration(f.step)
	if err != nil {
		return q, fmt.Errorf("--step: %w", err)
	}
	if step == 0 {
		return q, errors.New("--step: must be greater than 0; the server's default is 1s")
	}
	q.Step = time.Duration(step)
	if f.backfill != "" {
		back, err := model.ParseDuration(f.backfill)
		if err != nil {
			return q, fmt.Errorf("--backfill: %w", err)
		}
		q.Backfill = time.Duration(back)
	}
	return q, nil
}

// runLive draws a table if w is a terminal. Otherwise, it prints JSON lines, and reports lost connections on log.
func runLive(ctx context.Context, f *liveFlags, expr string, w, log io.Writer) error {
	q, err := f.query(expr)
	if err != nil {
		return err
	}
	t, terminal := terminalOf(w)
	// Each server gets two connections, so that the first timeout is reported while the command still waits.
	o := &liveclient.Options{Timeout: f.timeout / 2, MaxTimeouts: 2 * len(f.servers)}
	if !terminal {
		o.Logger = slog.New(slog.NewTextHandler(log, nil))
	}
	if f.token != "" {
		token, err := textfile.Token(f.token)
		if err != nil {
			return err
		}
		o.Token = token
	}
	for i, s := range f.servers {
		f.servers[i] = withScheme(s)
	}
	c, err := liveclient.New(f.servers, o)
	if err != nil {
		return err
	}
	defer c.Close()
	sub, err := c.Subscribe(q)
	if err != nil {
		return err
	}
	if terminal {
		err = showTable(ctx, sub, newTable(q), t)
	} else {
		err = printLines(ctx, sub, w)
	}
	if errors.Is(err, context.Canceled) { // Ctrl-C is the normal way to end the command.
		return nil
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return fmt.Errorf("%w; check whether the server is paused, overloaded or unreachable, or increase --response-timeout", err)
	}
	return err
}

// lineSample and line are what is printed for a program to read.
type lineSample struct {
	Labels map[string]string `json:"labels"`
	Value  json.RawMessage   `json:"value"`
}

type line struct {
	Time    string              `json:"time"`
	Rev     uint32              `json:"rev,omitempty"`
	Samples []lineSample        `json:"samples,omitzero"` // empty: the step has no series
	Stale   []map[string]string `json:"stale,omitempty"`
	Dropped *lineDropped        `json:"dropped,omitempty"`
	Error   string              `json:"error,omitempty"`

	Warnings []string `json:"warnings,omitempty"`
	Infos    []string `json:"infos,omitempty"`
}

type lineDropped struct {
	Count int64  `json:"count"`
	From  string `json:"from"`
	To    string `json:"to"`
}

func lineTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

func lineOf(u *liveclient.Update) line {
	l := line{Time: lineTime(u.Time), Rev: u.Rev, Stale: u.Stale, Warnings: u.Warnings, Infos: u.Infos}
	if u.Samples != nil {
		l.Samples = []lineSample{}
	}
	for _, s := range u.Samples {
		l.Samples = append(l.Samples, lineSample{s.Labels, valueOf(&s)})
	}
	if d := u.Dropped; d != nil {
		l.Dropped = &lineDropped{d.Count, lineTime(d.From), lineTime(d.To)}
	}
	if u.Err != nil {
		l.Error = u.Err.Error()
	}
	return l
}

// valueOf returns a value in JSON, as the HTTP API writes it.
func valueOf(s *liveclient.Sample) json.RawMessage {
	if s.Histogram != nil {
		return s.Histogram
	}
	return promjson.AppendFloat(nil, s.Value)
}

func printLines(ctx context.Context, sub *liveclient.Subscription, w io.Writer) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for u, err := range sub.All(ctx) {
		if err != nil {
			return err
		}
		if err := enc.Encode(lineOf(&u)); err != nil {
			return err
		}
	}
	return nil
}
