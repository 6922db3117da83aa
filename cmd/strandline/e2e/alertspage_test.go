package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

// TestPageAlerts: an alert appears with what is known of it, its labels stay text, and it leads to its
// expression; a subscription is made by form, told, and deleted, all by keyboard.
//
//tier:browser
func TestPageAlerts(t *testing.T) {
	t.Parallel()
	r := newReceiver(t)
	rules := filepath.Join(t.TempDir(), "rules.yml")
	text := "groups:\n- name: g\n  interval: 1s\n  rules:\n  - alert: Harm\n    expr: harm > 1\n    annotations: {summary: 'see https://example.com/runbook.'}\n" +
		"  - alert: Calm\n    expr: harm > 100\n  - record: broken\n    expr: harm + on () harm\n"
	if err := os.WriteFile(rules, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s := servePage(t, t.TempDir(), "--rule-files", rules, "--alertmanagers", r.URL, "--webhook-allow", "127.0.0.1")
	req := &prompb.WriteRequest{}
	for _, label := range []string{evil, "other"} {
		req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
			Labels:  []prompb.Label{{Name: "__name__", Value: "harm"}, {Name: "text", Value: label}},
			Samples: []prompb.Sample{{Value: 42, Timestamp: time.Now().UnixMilli()}},
		})
	}
	if status, text := sendV1(t, s.base, req); status/100 != 2 {
		t.Fatal(status, text)
	}

	p := newTab(t)
	p.open(s.base + "/alerts?search=%3Cimg")
	const row = `document.querySelector('.row')`
	p.await("the alert", `document.querySelectorAll('.row').length === 1 && `+row+`.innerText.includes('firing')`)
	if got := p.read(row + `.innerText`); !strings.Contains(got, evil) || !strings.Contains(got, "42") {
		t.Errorf("the alert is shown as %q", got)
	}
	p.awaitText(".row .value", "42 > 1")
	p.await("the number beside the view's name", `document.querySelector('nav .count').innerText === '2'`)
	p.read(row + `.focus()`)
	p.press("Enter", 13, "\r")
	p.await("the details", `document.querySelector('.details').innerText.includes('Fired once')`)
	if got := p.read(`[...document.querySelectorAll('.details a')].map(a => a.href).join(' ')`); !strings.Contains(got, "https://example.com/runbook ") {
		t.Errorf("the details lead to %s", got)
	}
	if got := p.read(`document.querySelectorAll('img').length`); got != "0" {
		t.Errorf("%s images", got)
	}
	p.read(`document.querySelector('.details .expression').click()`)
	p.await("what it measures in Explore", `document.querySelector('.cm-content').innerText === 'harm' && location.search.includes('limit=1')`)

	p.open(s.base + "/rules")
	p.await("an error beside its rule", `[...document.querySelectorAll('.row')].some(r => r.innerText.includes('failing') && r.innerText.includes('broken') && r.innerText.includes('many-to-many'))`)

	p.open(s.base + "/alerts?show=subscriptions")
	button := func(name string) {
		t.Helper()
		find := `[...document.querySelectorAll('main button')].find(b => b.innerText === '` + name + `')`
		p.await("the button "+name, find+` !== undefined`)
		p.read(find + `.focus()`)
		p.press("Enter", 13, "\r")
	}
	button("New subscription")
	p.await("the form", `document.activeElement.name === 'query'`)
	for _, value := range []string{"harm", "", "1", "", r.URL + "/hook", "", "Too much harm"} {
		p.fill(value)
		p.press("Tab", 9, "")
	}
	p.await("a look ahead", `document.querySelector('.subscribe').innerText.includes('2 series; 2 would fire')`)
	button("Subscribe")
	p.await("the subscription", row+`.innerText.includes('Too much harm') && `+row+`.innerText.includes('firing')`)
	await(t, "a message", func() error {
		if told, _ := r.got(); len(told) == 0 {
			return os.ErrNotExist
		}
		return nil
	})
	button("Delete subscription")
	p.await("the focus on Cancel", `document.activeElement.matches('dialog.confirm button:not(.danger)')`)
	p.press("Tab", 9, "")
	p.press("Enter", 13, "\r")
	p.await("nothing", row+` === null && document.querySelector('main').innerText.includes('No subscriptions yet')`)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
}

// TestPageManyAlerts: of thousands of alerts the page holds those that are seen, and gets to the last.
//
//tier:browser
func TestPageManyAlerts(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(rules, []byte("groups:\n- name: g\n  interval: 1s\n  rules:\n  - alert: Crowd\n    expr: crowd > 0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := servePage(t, t.TempDir(), "--rule-files", rules)
	req := &prompb.WriteRequest{}
	for i := range 3000 {
		req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
			Labels:  []prompb.Label{{Name: "__name__", Value: "crowd"}, {Name: "host", Value: fmt.Sprintf("host-%04d", i)}, {Name: "zone", Value: fmt.Sprint(i % 3)}},
			Samples: []prompb.Sample{{Value: 1, Timestamp: time.Now().UnixMilli()}},
		})
	}
	if status, text := sendV1(t, s.base, req); status/100 != 2 {
		t.Fatal(status, text)
	}
	p := newTab(t)
	p.open(s.base + "/alerts")
	p.await("all of them", `document.querySelector('.choice').innerText.includes('3,000') && document.querySelector('.row').innerText.includes('host-0000')`)
	if got := p.read(`document.querySelectorAll('.row').length < 100`); got != "true" {
		t.Error("too many are in the page")
	}
	p.read(`scrollTo(0, document.body.scrollHeight)`)
	p.await("the last", `[...document.querySelectorAll('.row')].at(-1).innerText.includes('host-2999')`)
	p.open(s.base + "/alerts?group=zone&within=2")
	p.await("groups, one of them unfolded", `document.querySelector('.row').innerText.includes('1,000 firing') && [...document.querySelectorAll('.row')].some(r => r.innerText.includes('host-0002'))`)
}

// TestPageAlertsReaders: who may not subscribe is told so.
//
//tier:browser
func TestPageAlertsReaders(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.yml")
	passwords(t, file, "password")
	s := behindProxy(t, serve(t, t.TempDir(), "--config", file))
	p := newSignedOutTab(t)
	p.open(s.base + "/alerts?show=subscriptions")
	p.signIn("read", "password")
	p.await("the role that it takes", `document.querySelector('main').innerText.includes('requires the editor role')`)
	if got := p.read(`document.querySelectorAll('main button').length`); got != "0" {
		t.Errorf("%s buttons", got)
	}
}
