package alerttemplate

import (
	"context"
	"fmt"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promtemplate "github.com/prometheus/prometheus/template"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// testOptions has a query function that returns as many series as the expression specifies.
func testOptions() Options {
	return Options{Rule: "A", Alerts: 1, Time: time.UnixMilli(5000), ExternalURL: &url.URL{Host: "h", Path: "/p"}, ExternalLabels: map[string]string{"dc": "eu"},
		Query: func(_ context.Context, expr string, _ time.Time) (v promql.Vector, _ error) {
			n, err := strconv.ParseUint(expr, 10, 14)
			for i := range n {
				v = append(v, promql.Sample{Metric: labels.FromStrings("id", fmt.Sprint(n-i)), F: float64(i)})
			}
			return v, err
		}}
}

func testSamples() []promql.Sample {
	ls := labels.FromStrings("instance", "db-1.example:9100", "Day", "Monday")
	return []promql.Sample{{Metric: ls, F: 1234.5}, {Metric: ls, H: &histogram.FloatHistogram{Count: 3, Sum: 7, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []float64{3}}}}
}

func expandInPrometheus(ctx context.Context, text string, s promql.Sample) (string, error) {
	o := testOptions()
	data := promtemplate.AlertTemplateData(s.Metric.Map(), o.ExternalLabels, o.ExternalURL.String(), s)
	return promtemplate.NewTemplateExpander(ctx, prologue+text, "__alert_A", data, 5000, o.Query, o.ExternalURL, nil).Expand()
}

func ordinaryTemplates() []string {
	return strings.Split(`plain } text {
{ {{- $labels.instance -}} } {{ $labels.missing }} {{ $labels }} {{ $externalLabels.dc }} {{ $externalURL }} {{/* comment */}}
{{ $value }} {{ $value | printf "%8.2f%% of %d" }} {{ printf "%[2]s %[1]*d" 3 "x" }} {{ print 1 nil "a" }} {{ println }}
{{ humanize $value }} {{ humanize1024 $value }} {{ humanizeDuration $value }} {{ humanizePercentage $value }} {{ humanizeTimestamp now }}
{{ $labels.instance | stripPort | stripDomain | toUpper | title }} {{ graphLink "a > 1" }} {{ html "<" }} {{ js "'" }} {{ urlquery "a b" }} {{ pathPrefix }}
{{ reReplaceAll "(.*):\\d+" "$1" $labels.instance }} {{ match "^db-[0-9]{1,3}" $labels.instance }} {{ reReplaceAll "" "-" "abc" }}
{{ range $i, $s := query "5000" | sortByLabel "id" }}{{ if eq $i 1 }}{{ continue }}{{ else if gt $i 4000 }}{{ break }}{{ end }}{{ label "id" $s }}={{ value $s | humanize }} {{ else }}none{{ end }}
{{ $all := "" }}{{ range query "500" }}{{ $all = printf "%s, %s" $all .Labels.id }}{{ query "1" | first | value }}{{ end }}{{ $all }}
{{ define "down" }}{{ if .arg0 }}{{ .arg0 }}{{ template "down" (args (slice .arg0 1)) }}{{ end }}{{ end }}{{ template "down" (args $labels.instance) }}
{{ range 3000 }}{{ block "b" . }}{{ . }}{{ end }}{{ end }}
{{ (now | toTime).Format "2006-01-02" }} {{ ((toTime now).Add (toDuration 60)).UTC.Unix }} {{ print (toTime 0).Year $labels.Day }} {{ "15:04" | (toTime 0).Format }}
{{ $value.Count }} {{ $value.String | len }}
{{ $labels.nope.more }}
{{ query "0" | first }}
{{ query "x" }}
{{ reReplaceAll "(" "" "" }}
{{ toUpper 1 }}
{{ _step -1000 0 }}`, "\n")
}

func TestSameAsPrometheus(t *testing.T) {
	for _, text := range ordinaryTemplates() {
		x := New(t.Context(), testOptions())
		for _, s := range testSamples() {
			want, wantErr := expandInPrometheus(t.Context(), text, s)
			got, err := x.For(s)(text)
			require.Equal(t, fmt.Sprint(wantErr), fmt.Sprint(err), text)
			require.Equal(t, want, got, text)
		}
	}
}

//tier:long
func TestLimits(t *testing.T) {
	const long = `{{ $s := printf "%200000d" 1 }}`
	for _, test := range [][2]string{
		{"steps", `{{ range 1000000000 }}{{ range 1000000000 }}{{ end }}{{ end }}`},
		{"steps", `{{ define "a" }}{{ if . }}{{ template "a" slice . 1 }}{{ template "a" slice . 1 }}{{ end }}{{ end }}{{ template "a" printf "%60d" 1 }}`},
		{"levels", `{{ define "a" }}{{ range 1 }}{{ template "a" }}{{ end }}{{ end }}{{ template "a" }}`},
		{"levels", strings.Repeat("{{ range 2 }}", 5000) + strings.Repeat("{{ end }}", 5000)},
		{"output", `{{ range 1000000000 }}` + strings.Repeat("x", 1000) + `{{ end }}`},
		{"output", `{{ printf "%999999d" 1 }}`},
		{"memory", `{{ $x := printf "` + strings.Repeat("%9999999[1]d", 500) + `" 1 }}`},
		{"memory", `{{ $x := printf "` + strings.Repeat("%[1]*[1]d", 500) + `" 999999 }}`},
		{"memory", `{{ $x := printf "%999999v" (args ` + strings.Repeat("1 ", 500) + `) }}`},
		{"memory", long + `{{ $x := printf "` + strings.Repeat("%[1]s", 5000) + `" $s }}`},
		{"memory", `{{ $x := "x" }}{{ range 60 }}{{ $x = print $x $x }}{{ end }}`},
		{"memory", `{{ $x := "\\" }}{{ range 60 }}{{ $x = js $x }}{{ end }}`},
		{"memory", `{{ $x := 1 }}{{ range 60 }}{{ $x = args $x $x }}{{ end }}{{ eq $x $x }}`},
		{"memory", `{{ $x := "1" }}{{ range 60 }}{{ $x = (toTime 1005000000).Format $x }}{{ end }}`},
		{"memory", `{{ range 1000 }}{{ $x := query "10000" }}{{ end }}`},
		{"steps", long + `{{ $x := reReplaceAll "" $s $s }}`},
		{"steps", long + `{{ $x := reReplaceAll " *x| " "" $s }}`},
		{"steps", long + `{{ match "( ?){1000}x" $s }}`},
		{"regular expression", long + `{{ match $s "" }}`},
		{"queries", `{{ range 2000 }}{{ $x := query "0" }}{{ end }}`},
		{"histogram method", `{{ $value.Compact 2000000000 }}`},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := New(t.Context(), testOptions()).For(testSamples()[1])(test[1])
		runtime.ReadMemStats(&after)
		require.ErrorContains(t, err, test[0], "%.200s", test[1])
		require.NotErrorIs(t, err, ErrAborted, "%.200s", test[1])
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8*maxMemory), "%.200s", test[1])
	}
}

func TestAborted(t *testing.T) {
	expandOften := func(ctx context.Context, text string) (err error) {
		x := New(ctx, testOptions())
		for i := 0; i < 100 && err == nil; i++ {
			_, err = x.For(testSamples()[0])(text)
		}
		require.ErrorIs(t, err, ErrAborted)
		return err
	}
	require.ErrorContains(t, expandOften(t.Context(), `{{ range 500 }}{{ if 0 }}`+strings.Repeat("{{ 1 }}", 500)+`{{ end }}{{ end }}`), "too many steps")
	require.ErrorContains(t, expandOften(t.Context(), strings.Repeat("x", MaxText)), "too large")
	ctx, read := budget.New(budget.Options{Bytes: 1 << 20}).Hold(t.Context(), budget.Request{Class: budget.Rule})
	defer read.Close()
	require.ErrorIs(t, expandOften(ctx, `{{ printf "%999999d" 1 | len }}`), model.ErrLimit)
	require.Less(t, read.Bytes(), int64(10<<10))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, expandOften(ctx, `{{ 1 }}`), context.Canceled)
}

// FuzzExpand compares the result of each template that stays within the limits with that of Prometheus.
func FuzzExpand(f *testing.F) {
	for _, text := range ordinaryTemplates() {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := New(t.Context(), testOptions()).For(testSamples()[0])(text); err == nil && !strings.Contains(got, "0x") && !strings.Contains(text, "%") { // addresses differ
			want, err := expandInPrometheus(t.Context(), text, testSamples()[0])
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
