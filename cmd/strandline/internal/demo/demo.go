package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/wal/clock"
)

// Options configure [Run]. Listen, Out and Log are required.
type Options struct {
	Listen string
	// AnyPort selects a free port if that of Listen is in use.
	AnyPort bool
	// Insecure allows a Listen address other than loopback.
	Insecure bool
	// Hosts is the setting hosts of the server: the public names under which the demo can be opened.
	Hosts   []string
	Version string
	// Out receives the instructions for the user, and Log the warnings. Log must be safe for concurrent use.
	Out, Log io.Writer

	history time.Duration // default: a week; tests shorten it
}

// recentHistory is the part of the history that is sent first.
const recentHistory = 25 * time.Hour

const welcome = `
The Strandline demo is ready. All of its data is generated.

  Web UI:     %[1]s
  Dashboard:  %[1]s/dashboards?id=shop

An incident begins in one minute, lasts %.0[2]f minutes, and recurs every %.0[3]f minutes.
When the alert HighErrorRate fires, open it and click "What else changed?" to find the cause.

The shop is also redeployed regularly, which resets its counters. The row "Sales" of the dashboard compares
their totals with the shop's ledger.

Press Ctrl-C to stop the demo and delete %[4]s.

`

// Run serves the demo until ctx is canceled or an administrator stops the server. It then deletes all data.
func Run(ctx context.Context, o *Options) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	s, err := startServer(ctx, o, stop)
	if err != nil {
		return unlessStopped(ctx, err)
	}

	err = unlessStopped(ctx, play(ctx, s, o))
	return errors.Join(err, s.close())
}

// unlessStopped discards the error of an operation that the end of the demo has interrupted.
func unlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// play fills an empty server, and keeps its data current until ctx is canceled.
func play(ctx context.Context, s *server, o *Options) error {
	fmt.Fprintln(o.Out, "Generating a week of metrics for a small shop...")

	// Without the monotonic clock, the samples catch up after the host was suspended.
	start := time.Now().Truncate(time.Second)
	history := cmp.Or(o.history, week)

	// The user waits only for the recent samples.
	live := newFeed(s.api, newShop(start, history))
	live.shop.skipUntil(start.Add(-recentHistory))
	if err := live.sendMetadata(ctx); err != nil {
		return err
	}
	if err := live.sendUntil(ctx, start); err != nil {
		return err
	}
	fmt.Fprintf(o.Out, welcome, s.api.URL, incidentLength.Minutes(), incidentPeriod.Minutes(), s.dir)

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return sendLive(ctx, live, o.Out, s.api.URL) })
	group.Go(func() error { return completeHistory(ctx, s, start, history, o.Log) })
	return group.Wait()
}

// completeHistory sends the samples before the recent ones, starts the SLO, and backfills the recorded series.
func completeHistory(ctx context.Context, s *server, start time.Time, history time.Duration, log io.Writer) error {
	if err := newFeed(s.api, newShop(start, history)).sendUntil(ctx, start.Add(-recentHistory)); err != nil {
		return err
	}
	if err := s.installSLO(ctx); err != nil {
		return fmt.Errorf("installing the SLO: %w", err)
	}

	// The demo is still usable after a failure, which the user can also cause by canceling the backfill.
	if err := unlessStopped(ctx, s.backfill(ctx, start.Add(-history), time.Now())); err != nil {
		fmt.Fprintln(log, "The history of the recorded series is incomplete:", err)
	}
	return nil
}

// sendLive sends each sample when it is due, and reports when an incident begins or ends.
func sendLive(ctx context.Context, f *feed, out io.Writer, url string) error {
	wasActive := false
	for clock.Sleep(ctx, clock.Real{}, time.Until(f.shop.next)) {
		now := time.Now()
		if err := f.sendUntil(ctx, now); err != nil {
			return err
		}

		isActive := incidentAt(now.Sub(f.shop.start)).severity > 0
		switch {
		case isActive && !wasActive:
			fmt.Fprintf(out, "%s An incident has begun. Its alert fires in about 20 seconds: %s/alerts\n", now.Format(time.TimeOnly), url)
		case wasActive && !isActive:
			fmt.Fprintf(out, "%s The incident has ended. The next one begins in %.0f minutes.\n", now.Format(time.TimeOnly), (incidentPeriod - incidentLength).Minutes())
		}
		wasActive = isActive
	}
	return nil
}
