package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const numbersDashboard = `title: Numbers
rows:
- panels:
  - {title: Availability, type: number, width: 8, height: 6, unit: ratio, queries: [{expr: availability_ratio}]}
  - {title: Expiry, type: number, unit: date, queries: [{expr: vector(1830000000)}]}
  - {title: Port, type: number, unit: none, queries: [{expr: vector(8443)}]}
  - title: Workers
    type: number
    mappings: [{value: 1, text: UP, color: green}, {empty: true, text: DOWN, color: red}]
    queries: [{expr: worker_healthy, legend: 'worker-{{worker}}'}]
  - {title: Old, type: number, calculation: lastNotNull, queries: [{expr: 'worker_healthy{worker="b"}'}]}
  - {title: Peaks, type: graph, range: 30d, legendValues: [max], queries: [{expr: queue_length}]}
  - {title: Daily, type: graph, draw: bars, range: 7d, minStep: 1d, legendValues: [first], unit: date, queries: [{expr: vector(time())}]}
`

// TestPageNumbers checks rounding, ended series, peaks between steps, built-in variables and daily bars.
func TestPageNumbers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "numbers.yaml"), []byte(numbersDashboard), 0o600))
	s := serve(t, t.TempDir(), "--dashboards", dir)
	var w gaugeWriter
	for ago := 48 * time.Hour; ago > 0; ago -= 5 * time.Minute {
		w.add("queue_length", ago, 1000)
		if ago == 24*time.Hour {
			w.add("queue_length", ago-time.Millisecond*100, 9000)
			w.add("queue_length", ago-time.Millisecond*200, 1000)
		}
	}
	for ago := time.Hour; ago >= -10*time.Minute; ago -= time.Minute {
		w.add("availability_ratio", ago, 0.99989)
		w.add("bytes_sent", ago, 22_500_000_123)
		w.add("worker_healthy", ago, 1, "worker", "a")
		if ago > 35*time.Minute {
			w.add("worker_healthy", ago, 1, "worker", "b")
		}
	}
	w.send(t, s.base)
	awaitValue(t, s.base, "max_over_time(queue_length[30d])", "9000")
	awaitValue(t, s.base, "count(worker_healthy)", "1")
	awaitValue(t, s.base, "bytes_sent", "22500000123")

	p := newTab(t)
	p.resize(1280, 900)
	p.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Tokyo"})
	shot := func(name string) {
		if *screenshots != "" {
			p.screenshot(filepath.Join(*screenshots, "numbers-"+name+".png"))
		}
	}
	p.open(s.base + "/dashboards?id=numbers")
	for _, want := range [][2]string{{"Availability", `99\.989 %`}, {"Expiry", `2027-12-28`}, {"Port", `8443`},
		{"Workers", `worker-a\s+UP\s+worker-b\s+DOWN\s+ended \d+m ago`}, {"Old", `1\s+ended \d+m ago`}, {"Peaks", `9000`}, {"Daily", `\d 00:00:00`}} {
		p.await(want[0], fmt.Sprintf("/%s/.test(%s)", want[1], panelText(want[0])))
	}
	p.await("a value that fills its panel", `parseFloat(getComputedStyle(document.querySelector('.numbers b')).fontSize) > 40`)
	shot("dashboard")
	p.click("button", "Edit")
	p.click(`[aria-label="Menu for Peaks"]`, "")
	p.click(".items a", "Edit")
	p.await("the options next to the preview", `document.querySelector('.options').offsetLeft > document.querySelector('.panel').offsetWidth`)
	shot("editor")

	p.open(s.base + "/graph?g0.expr=queue_length")
	p.click(".from-to", "")
	p.await("the time picker", `document.activeElement.name === 'from'`)
	p.retype("now-1M")
	p.awaitText(".legend", "9000", "Min and Max include every sample")
	shot("band")
	p.editAll(".cm-content")
	p.enter("max_over_time(bytes_sent[$__range]) + 0")
	p.awaitText(".legend", "22.5G", "Sampled every")
	require.Contains(t, p.read(urlParam("g0.expr")), "$__range")
	p.click(".tabs button", "Values")
	p.awaitText(".values", "22,500,000,123")
	require.Empty(t, p.read(`faults.join()`))
}
