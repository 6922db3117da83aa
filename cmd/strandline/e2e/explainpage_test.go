package e2e

import (
	"fmt"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// explainDashboard is in Grafana's format, so that its value mapping passes through the import.
const explainDashboard = `{"title": "Disks", "time": {"from": "now-1h", "to": "now"}, "panels": [
	{"title": "Available", "type": "timeseries", "gridPos": {"x": 0, "y": 0, "w": 12, "h": 8},
		"targets": [{"expr": "disk_avail", "legendFormat": "{{disk}}"}]},
	{"title": "Size", "type": "timeseries", "gridPos": {"x": 12, "y": 0, "w": 12, "h": 8},
		"targets": [{"expr": "disk_size", "legendFormat": "{{disk}}"}]},
	{"title": "Hosts", "type": "table", "gridPos": {"x": 0, "y": 8, "w": 24, "h": 6}, "targets": [{"expr": "host_up", "instant": true, "format": "table"}],
		"fieldConfig": {"defaults": {"mappings": [{"type": "regex", "options": {"pattern": "/(.+):.+/", "result": {"text": "$1"}}}]}}},
	{"title": "Free", "type": "gauge", "gridPos": {"x": 0, "y": 14, "w": 12, "h": 6}, "targets": [{"expr": "` + freeShare + `"}]},
	{"title": "Share", "type": "timeseries", "gridPos": {"x": 12, "y": 14, "w": 12, "h": 6}, "targets": [{"expr": "` + freeShare + `"}]}]}`

const (
	freeShare      = "sum(disk_avail) / sum(disk_size)"
	exactFreeShare = "0.06428571428571428"
)

// writeDisks writes the metrics of TestPageExplain for the team shop.
func writeDisks(t *testing.T, base string) {
	var w gaugeWriter
	add := func(name string, ago time.Duration, v float64, labels ...string) {
		w.add(name, ago, v, append(labels, "namespace", "shop")...)
	}
	for ago := time.Hour; ago >= -5*time.Minute; ago -= 15 * time.Second {
		for _, disk := range []string{"a", "b", "c"} {
			add("disk_avail", ago, 9, "disk", disk)
			add("disk_size", ago, 140, "disk", disk, "fstype", "xfs")
		}
		add("host_up", ago, 1, "instance", "10.0.0.1:9100")
		if ago >= 43*time.Minute {
			add("retired", ago, 1)
		}
		if ago < 20*time.Minute || ago%(2*time.Minute) == 0 {
			add("jobs_total", ago, (time.Hour - ago).Seconds())
		}
	}
	w.send(t, base)
	awaitValue(t, base, "count(disk_avail) + count(disk_size) + count(host_up) + count(jobs_total) + count(last_over_time(retired[1h]))", "9")
}

// TestPageExplain uses Explore, a dashboard and the search dialog as an editor with a scope, on a cluster.
//
//tier:browser
func TestPageExplain(t *testing.T) {
	t.Parallel()
	_, alertmanager := startAlertmanager(t)
	base := behindProxy(t, startTeams(t, alertmanager).nodes[0]).base
	writeDisks(t, base)
	p := newSignedOutTab(t)
	p.resize(1280, 900)
	p.open(base + "/graph?g0.expr=queue")
	p.signIn("", secret("shop"))
	p.awaitText(".legend", "shop")
	for _, check := range []func(p *tab, base string){checkExpressionTree, checkRoundedCopy, checkSparseHistory, checkSharedColors, checkNewMetric, checkPhoneSearch} {
		check(p, base)
		require.Empty(t, p.read(`faults.join()`), "script errors")
	}
}

func checkExpressionTree(p *tab, base string) {
	awaitValue(p.t, base, "count(disk_avail / disk_size) or vector(0)", "0")
	p.editAll(".cm-content")
	p.enter("disk_avail / disk_size")
	p.awaitText(".query .note", "The query returned no data")
	p.click(".query .note button", "Find out why")
	p.await("the series of each part", `[...document.querySelectorAll('.expression-tree .series')].map(s => s.innerText).join() === '0 series,3 series,3 series'`)
	p.awaitText(".expression-tree table", "fstype\tnot set\t\"xfs\"")

	p.editAll(".cm-content")
	p.enter("host_up * on () disk_avail")
	p.awaitText(".expression-tree", "duplicate series", "They differ in: disk.")

	// The team bank also has a series of queue, which must not be counted.
	p.editAll(".cm-content")
	p.enter("queue > 100")
	p.awaitText(".expression-tree", "The comparison is false", "1 series")
}

func checkRoundedCopy(p *tab, base string) {
	awaitValue(p.t, base, freeShare, exactFreeShare)
	p.open(base + "/graph?g0.tab=table&g0.expr=" + url.QueryEscape(freeShare))
	p.await("six digits", `document.querySelector('.instant td').innerText === '0.0642857'`)
	p.awaitCopy(".instant td", exactFreeShare)
}

// awaitCopy selects an element and presses Ctrl-C until the copied text is want. A live update can clear the selection.
func (p *tab) awaitCopy(selector, want string) {
	p.t.Helper()
	await(p.t, "the exact value of "+selector+" in the clipboard", func() error {
		_, err := p.eval(`window.copied = ''
			addEventListener('copy', e => window.copied = e.clipboardData.getData('text/plain'), { once: true })
			getSelection().selectAllChildren(document.querySelector(` + quote(selector) + `))`)
		if err != nil {
			return err
		}
		p.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": "c", "modifiers": 2, "windowsVirtualKeyCode": 67, "commands": []string{"copy"}})
		if got := p.read(`window.copied`); got != want {
			return fmt.Errorf("copied %q, want %q", got, want)
		}
		return nil
	})
}

func checkSparseHistory(p *tab, base string) {
	var age []struct{ Value [2]any }
	require.NoError(p.t, query(p.t.Context(), base, "query", url.Values{"query": {"time() - max_over_time(timestamp(retired)[1h:15s])"}}, &age))
	require.Len(p.t, age, 1)
	seconds, err := strconv.ParseFloat(fmt.Sprint(age[0].Value[1]), 64)
	require.NoError(p.t, err)
	p.open(base + "/graph?g0.range_input=1h&g0.expr=retired")
	p.await("the age of the last sample", fmt.Sprintf(`Math.abs(/ended (\d+)m ago/.exec(%s)[1] - %d) <= 1`, legendText, int(seconds/60)))

	// The oldest points are from the period with one sample every two minutes. The last row can precede the start of the live query.
	p.open(base + "/graph?g0.range_input=40m&g0.tab=values&g0.step_input=60&g0.expr=" + url.QueryEscape("round(rate(jobs_total[$__rate_interval]))"))
	p.await("a rate at every step", `(cells => cells.length > 10 && cells.every(td => td.innerText === '1'))([...document.querySelectorAll('.values tbody td')].slice(0, -1))`)
}

func checkSharedColors(p *tab, base string) {
	p.open(base + "/dashboards")
	p.awaitText("main", "New dashboard")
	p.await("a handler that accepts the file", `{
		const dataTransfer = new DataTransfer()
		dataTransfer.items.add(new File([`+quote(explainDashboard)+`], 'disks.json'))
		dispatchEvent(new DragEvent('drop', { dataTransfer, cancelable: true })) === false
	}`)
	p.awaitText(".editbar", "Save")
	p.read(`document.querySelector('.editbar .primary').focus()`)
	p.enter("")
	p.await("the focus on Edit after saving", `document.activeElement.matches('.start-editing')`)
	p.await("the mapped address", `/10\.0\.0\.1(?!:)/.test(`+panelText("Hosts")+`)`)

	colors := func(title string) string {
		return `[...document.querySelectorAll('[aria-label=` + title + `] .key li')].map(li => li.querySelector('span').innerText + li.querySelector('line').getAttribute('stroke')).sort()`
	}
	p.await("equal colors in both panels", colors("Size")+`.length === 3 && `+colors("Size")+`.join() === `+colors("Available")+`.join()`)
	before := p.read(colors("Size") + `.join()`)
	p.reload()
	p.await("the same colors after a reload", colors("Size")+`.join() === `+quote(before))
	p.awaitCopy("[aria-label=Free] .gauge text", exactFreeShare)
	p.awaitCopy("[aria-label=Share] .key b", exactFreeShare)
}

// checkNewMetric opens an instant panel for a metric whose only sample is later than the last step.
func checkNewMetric(p *tab, base string) {
	const dashboard = "title: New\nrange: 6h\nrows: [{panels: [{type: number, title: Fresh, queries: [{expr: fresh, instant: true}]}]}]\n"
	p.await("a stored dashboard", `{
		const request = new XMLHttpRequest()
		request.open('PUT', 'api/v1/dashboards/fresh', false)
		request.setRequestHeader('Authorization', `+quote("Bearer "+secret("shop"))+`)
		request.send(`+quote(dashboard)+`)
		request.status === 200 || request.responseText
	}`)
	var w gaugeWriter
	w.add("fresh", 0, 77, "namespace", "shop")
	w.send(p.t, base)
	awaitValue(p.t, base, "fresh", "77")
	p.open(base + "/dashboards?id=fresh")
	p.awaitNumber("Fresh", "77")
}

func checkPhoneSearch(p *tab, _ string) {
	p.resize(390, 800)
	p.click("header .find", "")
	p.fill("queuef")
	p.awaitText("#found [aria-selected=true]", "QueueFull", "namespace=shop", "Active alert")
	require.NotContains(p.t, p.read(`document.querySelector('#found').innerText`), "namespace=bank", "the alerts of another team")
	p.enter("")
	p.awaitText(".detail-head", "QueueFull", "Active since")

	p.ctrlKey("k")
	p.await("the search dialog", `document.activeElement.matches('dialog input')`)
	p.fill("new alert")
	p.awaitText("#found [aria-selected=true]", "New alert", "Action")
	p.retype("new dashboard")
	p.await("the editor of a new dashboard", urlParam("id")+`.startsWith('new-') && document.querySelector('.editbar') !== null`)
}

// TestPageQueryDuringOutage checks that Explore does not report a query as running while the server is down.
//
//tier:browser
func TestPageQueryDuringOutage(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir())
	p := newTab(t)
	p.open(s.base + "/graph?g0.expr=vector(1)")
	p.awaitText(".facts", "1 series")
	p.editAll(".cm-content")
	s.kill(t)
	p.enter("vector(2)")
	p.awaitText(".facts", "Waiting for the server, which is unreachable")
	require.NotContains(t, p.read(`document.querySelector('.facts').innerText`), "Running")
}
