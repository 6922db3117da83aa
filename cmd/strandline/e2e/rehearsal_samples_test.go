package e2e

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

const (
	// senderSeries is the number of series in a request. Almost every request needs all shards.
	senderSeries = 64
	// probeWriter is the ledger's writer for requests to individual nodes. The teams have the following numbers.
	probeWriter = 0
)

// sampleLedger sends remote write for both teams, and checks the stored samples.
type sampleLedger struct {
	*deployment
	written   *ledger
	stops     []func()
	stoppedAt time.Time
}

func startSampleLedger(d *deployment) *sampleLedger {
	l := &sampleLedger{deployment: d, written: newLedger()}
	for i, team := range rehearsalTeams() {
		base := d.ingress.url(team + senderSuffix)
		stop := inBackground(d.t, 500*time.Millisecond, func(ctx context.Context) error { return l.sendUntilAccepted(ctx, base, probeWriter+1+i) })
		d.t.Cleanup(stop)
		l.stops = append(l.stops, stop)
	}
	return l
}

// sendUntilAccepted sends one request, and retries it like Prometheus, which discards the samples after a 4xx response.
func (l *sampleLedger) sendUntilAccepted(ctx context.Context, base string, writer int) error {
	client := &http.Client{Timeout: 10 * time.Second}
	body, acknowledge := l.written.request(writer, senderSeries, time.Now().UnixMilli())
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		status, text, _ := post(ctx, client, base, v1, body)
		switch status / 100 {
		case 2:
			acknowledge()
			return nil
		case 4:
			return fmt.Errorf("a valid write was rejected permanently with status %d: %s", status, text)
		}
	}
	return nil
}

func (l *sampleLedger) stopWriting() {
	for _, stop := range l.stops {
		stop()
	}
	l.stoppedAt = time.Now()
}

// awaitWritesAndReads waits until each of the nodes has accepted a write, and returns the last one with the default
// read consistency.
func (l *sampleLedger) awaitWritesAndReads(nodes []*rehearsalNode) {
	var ms int64
	for _, n := range nodes {
		ms = max(ms+1, time.Now().UnixMilli())
		body, acknowledge := l.written.request(probeWriter, senderSeries, ms)
		l.await(fmt.Sprint("a write through ", n), func() error {
			status, text, err := post(l.t.Context(), http.DefaultClient, n.base, v1, body)
			if status/100 != 2 {
				return errors.Join(err, fmt.Errorf("status %d: %s", status, text))
			}
			return nil
		})
		acknowledge()
	}
	for _, n := range nodes {
		l.await(fmt.Sprint("a current read on ", n), func() error {
			got, err := instant(l.t.Context(), n.base, fmt.Sprintf(`last_over_time(ledger{writer="%d"}[1ms])`, probeWriter), ms)
			if err == nil && len(got) != senderSeries {
				return fmt.Errorf("got %d of %d series", len(got), senderSeries)
			}
			return err
		})
	}
}

// checkCluster checks the written and the scraped samples on every node, and that each team sees only its own.
func (l *sampleLedger) checkCluster() {
	l.awaitWritesAndReads(l.nodes)          // every replica has then applied the earlier writes
	for _, team := range rehearsalTeams() { // first, because reading an hour of samples can outlast the lookback delta
		require.NoError(l.t, expectSeries(l.t, l.ingress.url(team), "ledger", senderSeries))
		require.NoError(l.t, expectSeries(l.t, l.ingress.url(team), "requests_total", conditionGroups/2))
	}
	for _, n := range l.nodes {
		l.written.check(l.t, n.base, l.started.UnixMilli(), time.Now().UnixMilli())
		l.checkCounters(n.base)
		l.checkHistory(n.base)
	}
	l.logf("%d acknowledged samples are stored", l.written.acked())
}

// checkCounters checks that no scraped counter decreases. It includes the times that a wrong clock could have used.
func (l *sampleLedger) checkCounters(base string) {
	const margin = 15 * time.Minute
	var counters []struct {
		Metric map[string]string
		Values points
	}
	require.NoError(l.t, query(l.t.Context(), base, "query", url.Values{
		"query": {fmt.Sprintf("requests_total[%.0fs]", (time.Since(l.started) + 2*margin).Seconds())},
		"time":  {fmt.Sprint(time.Now().Add(margin).Unix())},
	}, &counters))
	require.Len(l.t, counters, conditionGroups)
	describe := func(p point) string {
		return fmt.Sprintf("%v at %s", math.Float64frombits(p.bits), time.UnixMilli(p.ms).Format("15:04:05.000"))
	}
	for _, counter := range counters {
		require.Greater(l.t, len(counter.Values), 1, "samples of %v", counter.Metric)
		for i, p := range counter.Values[1:] {
			if previous := counter.Values[i]; math.Float64frombits(p.bits) < math.Float64frombits(previous.bits) {
				l.t.Errorf("the counter of %s decreases from %s to %s", counter.Metric["instance"], describe(previous), describe(p))
			}
		}
	}
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// checkBackup restores the continuous backup, which must contain the samples that were written before stopWriting.
func (l *sampleLedger) checkBackup() {
	for _, n := range l.nodes {
		l.await(fmt.Sprint("the backup of ", n), func() error {
			elapsed := time.Since(l.stoppedAt).Seconds()
			age, err := strconv.ParseFloat(metric(l.t, &n.strandline, "strandline_backup_recovery_point_age_seconds"), 64)
			if err == nil && age >= elapsed {
				return fmt.Errorf("the recovery point is %.0f seconds old", age)
			}
			return err
		})
	}
	restored := filepath.Join(l.t.TempDir(), "restored")
	cmd := exec.Command(program, "restore", "--from", s3test.URL(backupPrefix), "--data", restored)
	cmd.Env = append(os.Environ(), l.bucket.Env()...)
	out, err := cmd.CombinedOutput()
	require.NoError(l.t, err, "%s", out)
	server := serve(l.t, restored)
	l.written.check(l.t, server.base, l.started.UnixMilli(), l.stoppedAt.UnixMilli())
	l.checkHistory(server.base)
	server.terminate(l.t)
}
