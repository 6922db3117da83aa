package demo

import (
	"io"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func TestRedeploySchedule(t *testing.T) {
	for elapsed, want := range map[time.Duration]int{
		-6*time.Hour - 6*time.Minute - interval: -2,
		-6*time.Hour - 6*time.Minute:            -1,
		-6*time.Minute - interval:               -1,
		-6 * time.Minute:                        0,
		9*time.Minute - interval:                0,
		9 * time.Minute:                         1,
		24 * time.Minute:                        2,
	} {
		require.Equal(t, want, releaseAt(elapsed), elapsed)
	}
}

// TestDashboardEqualsLedger evaluates the panels after each sample around a redeploy. It compares them with the ledger in
// the model, which does not pass through the server.
//
//tier:long
func TestDashboardEqualsLedger(t *testing.T) {
	const history = 7 * time.Hour
	ctx := t.Context()
	midnight := time.Now().UTC().Truncate(24 * time.Hour).Add(-24 * time.Hour)
	start := midnight.Add(history - 30*time.Minute)
	end := start.Add(firstRedeploy + time.Minute)

	s, err := startServer(ctx, &Options{Listen: "127.0.0.1:0", Out: io.Discard, Log: t.Output()}, nil)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.close()) })
	require.NoError(t, newFeed(s.api, newShop(start, history)).sendUntil(ctx, end))

	// cents returns the results of an expression in hundredths, added up by job.
	cents := func(expr string, at time.Time) map[string]float64 {
		result, err := s.api.Instant(ctx, expr, at)
		require.NoError(t, err, expr)

		sums := map[string]float64{}
		for _, series := range result {
			v, err := strconv.ParseFloat(series.Value.Value, 64)
			require.NoError(t, err, expr)
			sums[series.Metric["job"]] += math.Round(100 * v)
		}
		return sums
	}

	books := replayBooks(start, history, end)
	queries := panelQueries(t)
	for at := end.Add(-2 * time.Minute); !at.After(end); at = at.Add(interval) {
		now := books[at.Unix()]
		variables := strings.NewReplacer("$__range", at.Sub(midnight).String(), "$__interval", "1h")

		for title, want := range map[string]float64{
			"Active users":       now.users,
			"Orders per minute":  now.orders - books[at.Add(-time.Minute).Unix()].orders,
			"Orders today":       now.orders - books[midnight.Unix()].orders,
			"Revenue today, USD": now.revenue - books[midnight.Unix()].revenue,
			"Revenue per hour":   now.revenue - books[at.Add(-time.Hour).Unix()].revenue,
		} {
			require.Positive(t, want, title)
			require.Len(t, queries[title], 1, title)

			want = math.Round(100 * want)
			wantByJob := map[string]float64{"": want}
			if strings.Contains(title, "today") {
				wantByJob = map[string]float64{"shop": want, "ledger": want}
			}
			require.Equal(t, wantByJob, cents(variables.Replace(queries[title][0]), at), "%s at %s", title, at)
		}
	}

	const releases = 4
	instances := cents("count(count by (instance) (count_over_time(shop_orders_total[1d])))", end)
	require.EqualValues(t, 100*releases*replicas, instances[""])
}

// balance has the true numbers of the shop at one time.
type balance struct{ orders, revenue, users float64 }

// replayBooks returns the balance after each sample, by Unix time.
func replayBooks(start time.Time, history time.Duration, end time.Time) map[int64]balance {
	books := map[int64]balance{}
	for s := newShop(start, history); !s.next.After(end); {
		at := s.next
		s.advance()

		b := balance{orders: s.sales.ledger.orders.value, revenue: s.sales.ledger.revenue.value}
		for _, in := range s.sales.instances {
			for _, users := range in.activeUsers {
				b.users += users.value
			}
		}
		books[at.Unix()] = b
	}
	return books
}

// panelQueries returns the expressions of the shop's dashboard by the title of their panel.
func panelQueries(t *testing.T) map[string][]string {
	text, err := files.ReadFile("files/dashboards/shop.yml")
	require.NoError(t, err)

	var dashboard struct {
		Rows []struct {
			Panels []struct {
				Title   string
				Queries []struct{ Expr string }
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &dashboard))

	queries := map[string][]string{}
	for _, row := range dashboard.Rows {
		for _, panel := range row.Panels {
			for _, query := range panel.Queries {
				queries[panel.Title] = append(queries[panel.Title], query.Expr)
			}
		}
	}
	return queries
}
