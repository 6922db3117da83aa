package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// storeViolatedSLO stores the SLO checkout, and starts its backfill.
func storeViolatedSLO(admin, editor rulerClient) {
	// One hour with 20% errors, four days ago, spends 119% of the budget of 7 days.
	var samples strings.Builder
	var good, total int
	now := time.Now()
	for age := 8 * 24 * time.Hour; age >= 0; age -= 4 * time.Minute {
		total += 1000
		good += 1000
		if age/time.Hour == 96 {
			good -= 200
		}
		fmt.Fprintf(&samples, "good{namespace=\"shop\"} %d %d\ntotal{namespace=\"shop\"} %d %[2]d\n", good, now.Add(-age).UnixMilli(), total)
	}
	admin.send(204, "POST", "/api/v1/import/prometheus", samples.String())
	editor.send(200, "PUT", "/api/v1/slo/checkout", `{"target":99.9,"window":"7d","good":"good","total":"total"}`)
	editor.send(202, "POST", "/api/v1/backfills", fmt.Sprintf(`{"slo":"checkout","start":%q}`, now.Add(-100*time.Hour).Format(time.RFC3339)))
}

// checkSLOTarget changes the target of the violated SLO, and recomputes its history.
func checkSLOTarget(p *tab, editor rulerClient, base string) {
	t := p.t
	awaitBackfills := func() {
		awaitMaintenance(t, "the end of the backfills", func() bool {
			return !strings.Contains(editor.send(200, "GET", "/api/v1/backfills", ""), `"state":"running"`)
		})
	}
	awaitBackfills()

	p.open(base + "/alerts?show=objectives&new=slo")
	p.await("the empty form", `document.activeElement.matches('.slo-form [name=name]') && document.activeElement.value === ''`)
	p.click(goodEventsField, "")
	p.acceptCompletion("goo", "good")
	p.clickAndConfirm(".slo-form button", "Discard changes")
	p.awaitText("tbody tr td", "exhausted")
	require.Equal(t, "true", p.read(`String(document.querySelector('.budget-bar').checkVisibility())`), "whether the bar is visible")
	p.open(base + "/alerts?show=objectives&open=shop//checkout")
	p.await("the window as the default range", `new URLSearchParams(location.search).get('range') === '1w'`)
	p.click(".tabs a", "SLOs")
	p.click("tbody th a", "checkout")
	p.awaitText(".slo-figures", "already")
	p.awaitText(".slo-incidents", "Budget spent")

	p.click(".detail-head button", "Edit SLO")
	p.replaceField("[name=target]", "", "99")
	p.awaitText(".slo-preview", "all of the last 7 days")
	p.enter("")
	p.awaitText(".outdated", "another target")
	require.Equal(t, "Edit SLO", p.read(`document.activeElement.textContent`), "the focus after saving")
	p.click(".outdated button", "Go to history")
	p.enter("") // Recompute history
	editor.await("/api/v1/backfills", `"dryRun":true`)
	awaitBackfills()
	p.awaitText(".backfill", "Preview finished", "nothing written", "cannot be recomputed", "has no samples")
	p.awaitText(".confirm-recompute", "cannot be undone")
	recomputations := func() int { return strings.Count(editor.send(200, "GET", "/api/v1/backfills", ""), `"recompute":true`) }
	require.Equal(t, 1, recomputations(), "recomputations before the confirmation, including the preview")
	editor.await("/api/v1/query?query="+url.QueryEscape("round(slo:error_budget_left:ratio offset 2d) <= bool 0"), `"1"]`)
	p.click(".confirm-recompute button", "Replace results")
	awaitMaintenance(t, "the start of the recomputation", func() bool { return recomputations() == 2 })
	awaitBackfills()
	p.awaitText(".backfill", "Recomputation incomplete", "has no samples") // The early 7-day ratios lack history.

	require.Equal(t, "Recompute history", p.read(`document.activeElement.textContent`), "the focus after recomputing")

	var list struct {
		Data struct {
			Objectives []struct {
				Budget struct{ Left float64 } `json:"error_budget"`
			}
		}
	}
	require.NoError(t, json.Unmarshal([]byte(editor.send(200, "GET", "/api/v1/slo", "")), &list))
	shown, err := strconv.ParseFloat(p.read(`document.querySelector('.slo-figures .budget').dataset.exact`), 64)
	require.NoError(t, err)
	require.InDelta(t, list.Data.Objectives[0].Budget.Left, shown, 0.001, "the budget on the page")
	require.InDelta(t, 0.881, shown, 0.005, "the budget for the new target")
	editor.await("/api/v1/query?query="+url.QueryEscape("round(slo:error_budget_left:ratio offset 2d, 0.1)"), `"0.9"`)
	require.Equal(t, "true", p.read(`String(document.documentElement.scrollWidth <= innerWidth)`), "whether the page fits the screen")
	require.Empty(t, p.read(`faults.join()`))
}
