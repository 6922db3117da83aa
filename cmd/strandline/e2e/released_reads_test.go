package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

const mixedRules = `groups:
- name: mixed
  interval: 1s
  rules:
  - {record: total, expr: sum(m)}
  - {record: doubled, expr: m * 2}
`

// TestReleasedReads checks queries, limited selections and rules in a cluster in which no node has all
// shards. One node is first the only upgraded node, and then the only old one.
//
//tier:released
func TestReleasedReads(t *testing.T) {
	needRelease(t, *latest)
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, mixedRules)
	c := formClusterIn(t, "aaaaa", *latest, "--rule-files", rules, "--cluster-heal-after=0", "--flush-interval=2h")
	restart := func(i int, binary string) {
		c.nodes[i].terminate(t)
		c.launch(t, i, binary)
		awaitReady(t, c.nodes[i].child, c.nodes[i].base+"/-/ready")
	}
	const odd = 0 // the node that runs another version than the rest
	check := func(value int) {
		var series []prompb.TimeSeries
		for i := range 100 {
			series = append(series, prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "m"}, {Name: "id", Value: fmt.Sprintf("%02d", i)}},
				Samples: []prompb.Sample{{Timestamp: time.Now().UnixMilli(), Value: float64(value + i)}}})
		}
		require.NoError(t, writeRetrying(t.Context(), c.nodes[odd], series))
		for _, n := range c.nodes {
			total := 100*value + 4950
			for expr, want := range map[string]int{"sum(m)": total, `m{id="42"}`: value + 42, "total": total, "sum(doubled)": 2 * total} {
				await(t, expr, func() error {
					var v struct{ Result []struct{ Value [2]any } }
					if err := getJSON(t.Context(), n.base+"/api/v1/query?"+form("query", expr), &v); err != nil || len(v.Result) != 1 || v.Result[0].Value[1] != fmt.Sprint(want) {
						return fmt.Errorf("%s: got %+v, %w; want %d", n.base, v, err, want)
					}
					return nil
				})
			}
			for _, matchers := range [][]any{{"match[]", "m"}, {"match[]", `m{id=~".[02468]"}`, "match[]", `m{id=~".[13579]"}`}} {
				for _, limit := range []int{7, 1000} {
					var got []struct{ ID string }
					require.NoError(t, getJSON(t.Context(), n.base+"/api/v1/series?"+form(slices.Concat(matchers, []any{"limit", limit})...), &got))
					require.Len(t, got, min(limit, 100))
					for i, s := range got {
						require.Equal(t, fmt.Sprintf("%02d", i), s.ID, "%s %v", n.base, matchers)
					}
				}
			}
		}
	}
	restart(odd, program)
	check(1000)
	for i := range c.nodes {
		if i != odd {
			restart(i, program)
		}
	}
	check(2000)
	restart(odd, *latest)
	check(3000)
}

// TestReleasedUpgradeAboveSeriesLimit upgrades a server whose series use more than its new memory limit leaves for them.
//
//tier:released
func TestReleasedUpgradeAboveSeriesLimit(t *testing.T) {
	needRelease(t, *latest)
	dir, addr := t.TempDir(), freeAddr(t)
	launch := func(binary string) *strandline {
		cmd := exec.Command(binary, "serve", "--data", dir, "--listen", addr, "--self-scrape-interval=0")
		limit := "1GiB"
		if binary == program {
			limit = "144MiB"
		}
		cmd.Env = append(os.Environ(), "GOMEMLIMIT="+limit)
		s := &strandline{child: startCommand(t, cmd), base: "http://" + addr}
		awaitReady(t, s.child, s.base+"/-/ready")
		return s
	}
	send := func(s *strandline, batch int) error {
		var series []prompb.TimeSeries
		for i := range 100 {
			series = append(series, prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "m"}, {Name: "id", Value: fmt.Sprint(100*batch+i, strings.Repeat("x", 10_000))}},
				Samples: []prompb.Sample{{Timestamp: time.Now().UnixMilli(), Value: 1}}})
		}
		return writeRetrying(t.Context(), s, series)
	}
	const batches = 48 // of 1 MB; the new limit of series is below 40 MB
	var s *strandline
	for _, binary := range []string{*latest, program} {
		if s != nil {
			s.terminate(t)
		}
		s = launch(binary)
		for batch := range batches {
			require.NoError(t, send(s, batch))
		}
	}
	err := send(s, batches)
	require.ErrorContains(t, err, fmt.Sprint("write: ", http.StatusBadRequest))
	require.ErrorContains(t, err, "not enough memory for new series")
}
