package query_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestStalePushesHaveWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := querytest.New()
		write := func(job string, at, pushTime time.Time, metrics ...string) {
			var b model.Batch
			b.Add(labels.FromStrings("__name__", "push_time_seconds", "job", job), at, float64(pushTime.UnixMilli())/1000)
			for _, metric := range metrics {
				b.Add(labels.FromStrings("__name__", metric, "job", job), at, 1)
			}
			_, err := store.Append(t.Context(), &b)
			require.NoError(t, err)
		}
		push := func(job string, age time.Duration, metrics ...string) {
			write(job, time.Now().Add(-age), time.Now().Add(-age), metrics...)
		}
		push("backup", 48*time.Hour, "last_success", "duration", "go_goroutines")
		push("backup", 24*time.Hour, "duration") // It has failed.
		push("frequent", time.Hour, "queue")
		push("frequent", 0, "queue")
		write("scraped", time.Now().Add(-time.Hour), time.Now().Add(-2*time.Hour), "deleted")

		cluster := &spread{Reader: store, nodes: 2} // Push-down replaces the selectors of a query.
		e, err := query.New(cluster, nil)
		require.NoError(t, err)
		cluster.work = e.Fragment
		go e.WatchPushes(t.Context())
		warns := func(ctx context.Context, expr string) bool {
			r, err := e.Instant(ctx, expr, time.Now(), query.QueryOptions{})
			require.NoError(t, err)
			defer r.Close()
			warnings, _ := r.EstimateNotes() // Rules show these.
			return len(warnings) > 0
		}
		time.Sleep(90 * time.Second)
		const alert = `time() - last_success > 26 * 3600`
		for expr, want := range map[string]bool{
			alert:                                true,
			`sum(push_time_seconds)`:             true,
			`last_success{job="other"}`:          false,
			`last_over_time(last_success[3d])`:   false,
			`max_over_time(last_success[3d:1m])`: false,
			`go_goroutines`:                      false,
			`queue`:                              false,
			`deleted`:                            false,
		} {
			require.Equal(t, want, warns(t.Context(), expr), expr)
		}
		otherTeam := scope.New([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "job", "frequent")})
		require.False(t, warns(scope.With(t.Context(), otherTeam), alert), "outside the scope")

		push("backup", 0, "last_success")
		time.Sleep(time.Minute)
		require.False(t, warns(t.Context(), alert), "after another push")
		time.Sleep(6 * time.Minute)
		require.True(t, warns(t.Context(), alert))
		require.True(t, warns(t.Context(), `queue`), "after the pushes have stopped")
	})
}
