package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestDropEndsSeriesInCluster changes a drop and writes through different nodes. A sum must never stay doubled.
func TestDropEndsSeriesInCluster(t *testing.T) {
	t.Parallel()
	c := &trio{dir: t.TempDir(), more: func(string) []string { return []string{"--shards=3"} }}
	c.place(t)
	c.form(t)
	const series = 20
	start := time.Now().Add(-time.Minute).Truncate(time.Second)
	succeed := func(node int, request, body string) {
		t.Helper()
		await(t, request, func() error {
			if res, text := callAPI(t, c.nodes[node], request, body); res.StatusCode/100 != 2 {
				return fmt.Errorf("%d: %s", res.StatusCode, text)
			}
			return nil
		})
	}
	expect := func(expr string, at time.Time, want int) {
		t.Helper()
		await(t, fmt.Sprintf("%s to be %d", expr, want), func() error {
			_, text := callAPI(t, c.nodes[0], fmt.Sprintf("GET query?query=%s&time=%d", url.QueryEscape(expr), at.Unix()), "")
			if !strings.Contains(text, fmt.Sprintf(`,"%d"]`, want)) {
				return fmt.Errorf("got %s", text)
			}
			return nil
		})
	}
	scrape := func(node int, at time.Time) {
		t.Helper()
		var b strings.Builder
		for i := range series {
			fmt.Fprintf(&b, "disk{host=\"h%d\",fstype=\"ext4\"} 1 %d\n", i, at.UnixMilli())
		}
		succeed(node, "POST import/prometheus", b.String())
		expect(fmt.Sprintf("count(timestamp(disk) == %d)", at.Unix()), at, series)
		expect("sum(disk)", at, series)
	}

	scrape(0, start)
	succeed(1, "POST admin/drops?metric=disk&label=fstype", "")
	scrape(1, start.Add(15*time.Second))
	succeed(2, "DELETE admin/drops?metric=disk&label=fstype", "")
	scrape(0, start.Add(30*time.Second))
	for _, offset := range []time.Duration{14 * time.Second, 29 * time.Second} {
		expect("sum(disk)", start.Add(offset), series) // The markers leave no gap.
	}
	expect("sum(count_over_time(disk[2m]))", start.Add(30*time.Second), 3*series) // They replace no sample.
}

// TestPageWarnsOfBrokenAlert previews a drop that would disable an alert, in a window of the size of a phone.
//
//tier:browser
func TestPageWarnsOfBrokenAlert(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, "groups: [{name: disks, interval: 1h, rules: [{alert: DiskFull, expr: 'fs_avail_bytes / fs_size_bytes < 0.1'}]}]")
	s := servePage(t, t.TempDir(), "--rule-files", rules)
	res, text := callAPI(t, s, "POST import/prometheus", "fs_avail_bytes{fstype=\"ext4\"} 2\nfs_size_bytes{fstype=\"ext4\"} 100\n")
	require.Equal(t, http.StatusNoContent, res.StatusCode, text)

	p := newTab(t)
	p.resize(390, 844)
	p.open(s.base + "/browse?show=cost")
	p.click("input.search", "")
	p.fill("fs_avail")
	p.await("one metric", `document.querySelectorAll('.costs tbody tr').length === 1`)
	row := costsOf(t, s, "filter=fs_avail").Metrics[0]
	p.awaitText(`.costs td[data-label="Active series"]`, fmt.Sprint(row.Series))
	p.awaitText(`.costs td[data-label="Rules"]`, fmt.Sprint(row.UsedByRules))
	const fits = `[...document.querySelectorAll('.cost-summary b, .costs tbody td, .checks li')].every(e => e.getBoundingClientRect().right <= 390)`
	p.await("all figures within the screen", fits)

	p.click(".costs a", "fs_avail_bytes")
	p.click(`a[aria-label="Drop label fstype from fs_avail_bytes"]`, "Drop")
	p.awaitText(".drop-preview", "This drop changes 1 query", "rule DiskFull", "Would return no data instead of 1 series",
		"is 0.02 now, and would be absent", "Drop label anyway")
	p.await("the checks within the screen", fits)
	require.Empty(t, p.read(`faults.join()`))
}
