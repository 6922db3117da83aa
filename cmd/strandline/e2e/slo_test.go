package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/stretchr/testify/require"
)

// writeLatencies writes two months of a histogram. One request in 4,000 is slow, except during an incident ten days ago.
func writeLatencies(t *testing.T, s *strandline) {
	t.Helper()
	var b strings.Builder
	var fast, all int
	for now, age := time.Now(), 61*24*time.Hour; age >= 0; age -= 4 * time.Minute {
		if fast, all = fast+3999, all+4000; age/time.Hour == 240 {
			fast -= 1000
		}
		fmt.Fprintf(&b, "latency_bucket{le=\"0.25\"} %d %d\nlatency_count %d %[2]d\n", fast, now.Add(-age).UnixMilli(), all)
	}
	res, text := callAPI(t, s, "POST import/prometheus", b.String())
	require.Equal(t, http.StatusNoContent, res.StatusCode, text)
}

const goodEventsField = "[data-field=good] .cm-content"

// editSLO opens the form of the first SLO. It waits for the previous form to close, because the list is polled and
// can show a change before that.
func (p *tab) editSLO() {
	p.t.Helper()
	p.await("the form to close", `!document.querySelector('.slo-form')`)
	p.click("td button", "Edit")
}

// TestPageDefinesSLO defines an SLO and graphs last month's budget in eight actions, apart from a typo.
//
//tier:browser
func TestPageDefinesSLO(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	writeLatencies(t, s)
	p := newTab(t)
	p.resize(1280, 800)
	shot := func(name string) {
		if *screenshots != "" {
			p.screenshot(filepath.Join(*screenshots, name+".png"))
		}
	}
	const good, budget = `latency_bucket{le="0.25"}`, "slo:error_budget_left:ratio"

	p.open(s.base + "/")
	p.click("header nav a", "Alerts")
	p.click(".tabs a", "SLOs")
	p.click("main a", "New SLO")
	p.await("the form", `document.activeElement.name === 'name'`)
	p.fill("fast checkout")
	p.press("Tab", 9, "")
	p.fill(`latency_bucket{le="0.3"}`)
	p.press("Escape", 27, "") // or Tab could accept a completion
	p.press("Tab", 9, "")
	p.fill("latency_count")
	p.awaitText(".slo-preview", "no match", `latency_bucket{le="0.3"} has matched no series`)
	shot("slo-typo")
	p.editAll(goodEventsField)
	p.fill(good)
	p.awaitText(".slo-preview", "Over the last 30 days, 99.94 % of events were good", "40.3 %")
	shot("slo-preview")
	p.press("Escape", 27, "")
	p.press("Enter", 13, "\r")
	p.awaitText(".backfill", "Backfill")
	// The backfill writes a million samples, which can take more than a minute on a busy machine.
	awaitMaintenance(t, "the end of the backfill", func() bool {
		_, text := callAPI(t, s, "GET backfills", "")
		return !strings.Contains(text, `"state":"running"`)
	})
	p.awaitText(".backfill", "Backfill succeeded")
	require.Equal(t, "New SLO", p.read(`document.activeElement.innerText`), "the focus after saving")
	shot("slo-saved")

	var list struct {
		Backfills  []struct{ SamplesWritten int64 }
		Objectives []struct {
			Budget struct{ Left float64 } `json:"error_budget"`
		}
	}
	require.NoError(t, getJSON(t.Context(), s.base+"/api/v1/backfills", &list))
	require.NoError(t, getJSON(t.Context(), s.base+"/api/v1/slo", &list))
	p.awaitText(".backfill", humanize.Comma(list.Backfills[0].SamplesWritten)+" samples")
	p.await("the budget", `document.querySelector('a.budget') !== null`) // The SLOs and the backfills are polled separately.
	shown, err := strconv.ParseFloat(p.read(`document.querySelector('a.budget').title`), 64)
	require.NoError(t, err)
	require.InDelta(t, list.Objectives[0].Budget.Left, shown, 0.001) // the window advances
	for age, want := range map[time.Duration]float64{29 * 24 * time.Hour: 0.75, 24 * time.Hour: shown} {
		got, err := instant(t.Context(), s.base, "sum("+budget+")", time.Now().Add(-age).UnixMilli())
		require.NoError(t, err)
		require.InDelta(t, want, got["map[]"], 0.001, age)
	}
	p.click("a.budget", "")
	p.awaitText(".legend tbody", "40.3", "75 %")
	shot("slo-budget")

	// A typo in a saved SLO is flagged.
	p.open(s.base + "/alerts?show=objectives")
	p.editSLO()
	p.editAll(goodEventsField)
	p.fill(`latency_bucket{le=".25"}`)
	p.press("Escape", 27, "")
	p.enter("")
	p.awaitText("tbody tr", "no match", `latency_bucket{le=".25"} has matched no series`)
	shot("slo-flagged")
	_, text := callAPI(t, s, "GET slo", "")
	require.Contains(t, text, `"state":"no_data"`)
	p.editSLO()
	p.clickAndConfirm("form button", "Delete SLO")
	p.awaitText("main", "No SLOs yet")

	res, err := http.Post(s.base+"/config/v1/rules/shop", "application/yaml", strings.NewReader("{name: g, interval: 1m, rules: [{record: requests, expr: 'rate(latency_count[1h])'}]}"))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	p.click(".tabs a", "Rules")
	p.click("button.rule", "requests")
	p.click("[name=range]", "")
	p.retype("2d")
	p.awaitText(".backfill", "Backfill succeeded", "2,880 samples")
	shot("rule-backfill")
	require.Empty(t, p.read(`faults.join()`))
}
