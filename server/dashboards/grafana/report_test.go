package grafana

import (
	"fmt"
	"strings"
	"testing"
)

// convertPanel imports one panel, and returns it as JSON together with the notes.
func convertPanel(t *testing.T, fields string) (panel, notes string) {
	t.Helper()
	out, err := Convert([]byte(`{"title": "x", "templating": {"list": [{"name": "step", "type": "interval", "query": "1m,5m"},
		{"name": "window", "type": "query", "query": "label_values(window)"}]},
		"panels": [{"title": "p", "type": "timeseries", "targets": [{"expr": "up"}], ` + fields + `}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range out.Notes {
		notes += n.Text + "\n"
	}
	return asJSON(t, out.Dashboard.Rows[0].Panels[0]), notes
}

func TestOptionsApplied(t *testing.T) {
	for fields, want := range map[string]string{
		`"interval": "2m", "maxDataPoints": 50, "timeFrom": "24h"`: `"range":"1d","minStep":"2m","maxPoints":50`,
		`"timeFrom": "now/d"`:                                                `"from":"now/d"`,
		`"timeFrom": "1M/M"`:                                                 `"from":"now-1M/M"`,
		`"interval": "${step}"`:                                              `"minStep":"$step"`,
		`"targets": [{"expr": "up", "interval": "$step"}]`:                   `"intervalVariable":"step"`,
		`"targets": [{"expr": "rate(up[$window])", "intervalFactor": 2}]`:    `"stepFactor":2`,
		`"type": "state-timeline"`:                                           `"type":"timeline"`,
		`"type": "stat", "options": {"reduceOptions": {"calcs": ["range"]}}`: `"calculation":"range"`,
		`"type": "stat", "options": {"reduceOptions": {"calcs": ["delta"]}}`: `"calculation":"delta"`,

		`"type": "stat", "targets": [{"expr": "up", "format": "table"}], "options": {"reduceOptions": {"fields": "/^job$/"}}`:          `"label":"job"`,
		`"type": "table", "targets": [{"expr": "up", "instant": true}], "options": {"sortBy": [{"displayName": "job", "desc": true}]}`: `"sortBy":"job","sortDesc":true`,

		`"type": "gauge", "fieldConfig": {"defaults": {"min": 0, "max": 5}}`:                                   `"calculation":"lastNotNull"`,
		`"type": "gauge", "fieldConfig": {"defaults": {"unit": "percent"}}`:                                    `"unit":"percent"`,
		`"options": {"legend": {"calcs": ["mean", "max"], "sortBy": "Mean"}}`:                                  `"legendValues":["avg","max"],"sortBy":"avg"`,
		`"fieldConfig": {"defaults": {"custom": {"drawStyle": "bars", "scaleDistribution": {"type": "log"}}}}`: `"scale":"log","draw":"bars"`,
		`"type": "graph", "bars": true, "yaxes": [{"logBase": 2}], "legend": {"values": true, "max": true}`:    `"legendValues":["max"],"scale":"log","draw":"bars"`,
	} {
		if panel, notes := convertPanel(t, fields); !strings.Contains(panel, want) || notes != "" {
			t.Errorf("%s: got %s with notes %q, want %s", fields, panel, notes, want)
		}
	}
}

// TestValuesMatchGrafana covers options whose literal conversion would display other values than Grafana.
func TestValuesMatchGrafana(t *testing.T) {
	mapping := func(kind, options string) string {
		return `"fieldConfig": {"defaults": {"mappings": [{"type": "` + kind + `", "options": {` + options + `, "result": {"text": "$1"}}}]}}`
	}
	stacking := func(group string) string {
		return `"fieldConfig": {"defaults": {"custom": {"stacking": {"mode": "none", "group": "A"}}}, "overrides": [{"matcher":
			{"id": "byName", "options": "a"}, "properties": [{"id": "custom.stacking", "value": {"mode": "normal", "group": "` + group + `"}}]}]}`
	}
	for _, c := range []struct{ fields, want, omitted, note string }{
		{`"targets": [{"expr": "increase(x[$__interval])", "intervalFactor": 2}]`, "increase", "stepFactor", "resolution of 1/2"},
		{mapping("special", `"match": "nan"`), `"value":"NaN"`, "empty", ""},
		{mapping("special", `"match": "empty"`), `"value":""`, "empty", ""},
		{mapping("regex", `"pattern": "([^.]+)[.].*"`), "regex", "empty", "also replaces numbers"},
		{mapping("regex", `"pattern": "(.+):9100"`), "regex", "empty", ""},
		{stacking("A"), `"overrides":[{"name":"a","stack":"normal"}]`, "none", ""},
		{stacking("B"), "graph", "stack", `group "B" are not stacked`},
	} {
		panel, notes := convertPanel(t, c.fields)
		if !strings.Contains(panel, c.want) || strings.Contains(panel, c.omitted) || !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
			t.Errorf("got %s with notes %q for %+v", panel, notes, c)
		}
	}
}

func TestNaNMappingPrecedence(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{"null", "nan", `[{"value":"NaN","text":"second"},{"empty":true,"text":"first"}]`},
		{"null", "null+nan", `[{"value":"NaN","text":"second"},{"empty":true,"text":"first"}]`},
		{"null+nan", "nan", `[{"empty":true,"text":"first"},{"value":"NaN","text":"second"}]`},
	} {
		panel, _ := convertPanel(t, `"fieldConfig": {"defaults": {"mappings": [
			{"type": "special", "options": {"match": "`+c.first+`", "result": {"text": "first"}}},
			{"type": "special", "options": {"match": "`+c.second+`", "result": {"text": "second"}}}]}}`)
		if !strings.Contains(panel, c.want) {
			t.Errorf("got %s for %+v", panel, c)
		}
	}
}

func TestOptionsReported(t *testing.T) {
	for fields, want := range map[string]string{
		`"future": {"nested": [{"option": 3}]}`:                         "future.nested.option=3",
		`"targets": [{"expr": "up", "future": true}]`:                   "query.future=true",
		`"fieldConfig": {"defaults": {"custom": {"spanNulls": true}}}`:  "defaults.custom.spanNulls=true",
		`"type": "table", "options": {"showHeader": false}`:             "options.showHeader=false",
		`"type": "bargauge", "options": {"legend": {"calcs": ["max"]}}`: "options.legend.calcs=max",
		`"type": "table"`: "run as instant queries",
		`"options": {"legend": {"calcs": ["p95"]}}`:                         `legend value "p95"`,
		`"type": "gauge", "fieldConfig": {"defaults": {"min": 0}}`:          gaugeScale,
		`"interval": "$missing"`:                                            `minimum interval "$missing"`,
		`"targets": [{"expr": "sum(up"}]`:                                   "query A is not valid PromQL",
		`"targets": [{"expr": "up{job=\"$missing\"}"}]`:                     "unknown variable $missing",
		`"targets": [{"expr": "up", "interval": "5m"}, {"expr": "up"}]`:     differentSteps,
		`"type": "stat", "options": {"reduceOptions": {"fields": "/a|b/"}}`: "field selection",

		`"fieldConfig": {"overrides": [{"properties": [{"id": "custom.transform", "value": "constant"}]}]}`: "override.custom.transform=constant",
	} {
		if _, notes := convertPanel(t, fields); !strings.Contains(notes, want) {
			t.Errorf("%s: got notes %q, want %q", fields, notes, want)
		}
	}
}

func TestReportIsBounded(t *testing.T) {
	var fields []string
	for i := range 10 * maxReported {
		fields = append(fields, fmt.Sprintf(`"option%d": %q`, i, strings.Repeat("x", 1000)))
	}
	if _, notes := convertPanel(t, strings.Join(fields, ",")); len(notes) > 4<<10 || !strings.HasSuffix(notes, ", and more\n") {
		t.Errorf("got notes %q", notes)
	}
}

func TestOverrideMatchersAndHiding(t *testing.T) {
	const all = `"id": "byNames", "options": {"mode": "exclude", "names": []}`
	for _, c := range []struct{ matcher, hideFrom, want, note string }{
		{`"id": "byNames", "options": {"mode": "exclude", "names": ["a", "b"]}`, `"viz": true`, `[{"except":["a","b"],"hidden":true}]`, ""},
		{`"id": "byNames", "options": {"names": ["a", "b"]}`, `"viz": true`, `[{"name":"a","hidden":true},{"name":"b","hidden":true}]`, ""},
		{`"id": "byRegexp", "options": "/^err/i"`, `"viz": true`, `[{"regex":"(?i:err.*)","hidden":true}]`, ""},
		{all, `"viz": false, "tooltip": true`, `[{"regex":".*","hideFromTooltip":true}]`, ""},
		{all, `"legend": true`, `[{"regex":".*","hideFromLegend":true}]`, ""},
		{all, `"viz": true, "tooltip": false`, `[{"regex":".*","hidden":true}]`, "also hidden from the legend and the tooltip"},
	} {
		panel, notes := convertPanel(t, `"fieldConfig": {"overrides": [{"matcher": {`+c.matcher+`}, "properties": [{"id": "custom.hideFrom", "value": {`+c.hideFrom+`}}]}]}`)
		if !strings.Contains(panel, `"overrides":`+c.want) || !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
			t.Errorf("%s, %s: got %s with notes %q, want %s", c.matcher, c.hideFrom, panel, notes, c.want)
		}
	}
}

// TestRepeatedNotesAreMerged checks that an option of every panel does not bury the other notes.
func TestRepeatedNotesAreMerged(t *testing.T) {
	var panels strings.Builder
	for i := range 40 {
		fmt.Fprintf(&panels, `{"title": "p%d", "type": "timeseries", "targets": [{"expr": "up", "exemplar": true}]},`, i)
	}
	out, err := Convert([]byte(`{"panels": [` + panels.String() + `
		{"title": "x", "type": "timeseries", "timeShift": "1d", "targets": [{"expr": "up", "exemplar": true, "future": 1}]},
		{"title": "y", "type": "timeseries", "timeShift": "1d", "targets": [{"expr": "up"}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	want := `[{x, y the panel's time shift of 1d is omitted: add "offset 1d" to its queries} ` +
		`{p0, p1, p2, p3, p4 and 36 more options not applied: query.exemplar=true} {x options not applied: query.future=1}]`
	if got := fmt.Sprint(out.Notes); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
