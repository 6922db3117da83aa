package exec_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestPatterns compares each kind of expression by which the PromQL compliance suite
// (github.com/prometheus/compliance) judges a system, over data of three instances, as a range and
// at an instant.
//
//tier:long
func TestPatterns(t *testing.T) {
	by := evaluations{}
	c := newComparison(t, demoStore(rand.New(rand.NewPCG(1, 1))), by)
	const start, end = 2 * 3600_000, 3 * 3600_000
	all := 0
	for _, pattern := range patterns {
		for _, expr := range variants(pattern) {
			for _, at := range []times{{start: end}, {start: start, end: end, step: 10 * time.Second}} {
				all++
				c.compare("pattern", expr, at)
			}
		}
	}
	t.Logf("%d: %v", all, by)
	if by["columns"] < all {
		t.Error("some were left to Prometheus' engine")
	}
}

// choices stand in patterns by name, each for one expression after another.
var choices = map[string][]string{
	"AGGREGATE":  {"sum", "avg", "max", "min", "count", "stddev", "stdvar", "group"},
	"BINARY":     {"+", "-", "*", "/", "%", "^", "==", "!=", "<", ">", "<=", ">="},
	"ARITHMETIC": {"+", "-", "*", "/", "%", "^", "atan2"},
	"COMPARE":    {"==", "!=", "<", ">", "<=", ">="},
	"GROUPING":   {"", "by ()", "by (instance)", "by (instance, type)", "by (none)", "without ()", "without (instance)", "without (instance, type)", "without (none)"},
	"MATH": {"abs", "ceil", "floor", "round", "exp", "sqrt", "ln", "log2", "log10", "sgn", "sin", "cos", "tan", "asin", "acos", "atan",
		"sinh", "cosh", "tanh", "asinh", "acosh", "atanh", "deg", "rad"},
	"OFFSET":   {"1m", "5m", "10m"},
	"OVERTIME": {"sum", "avg", "max", "min", "count", "stddev", "stdvar", "absent", "last", "present", "first", "mad"},
	"QUANTILE": {"-0.5", "0.1", "0.5", "0.75", "0.95", "0.9", "0.99", "1", "1.5"},
	"RANGE":    {"1s", "15s", "1m", "5m", "15m", "1h"},
	"RATE":     {"rate", "increase", "delta", "irate", "idelta", "resets", "changes", "deriv"},
	"DATE":     {"day_of_month", "day_of_week", "day_of_year", "days_in_month", "hour", "minute", "month", "year"},
	"SORTED":   {"topk", "bottomk"},
}

var patterns = []string{
	"42", "1.234", ".123", "1.23e-3", "0x3d", "+Inf", "-Inf", "NaN", "-1 ^ 2", "1 * 2 + 4 / 6 - 10 % 2 ^ 2",
	`memory`, `{__name__="memory"}`, `memory{type="free"}`, `memory{type!="free"}`, `memory{instance=~"host:.*"}`, `memory{instance=~"host"}`,
	`memory{instance!~".*:1"}`, `{type="free",instance!="host:0"}`, `nothing`, `sometimes`, `memory offset OFFSET`, `memory offset -OFFSET`,
	`memory @ 9000`, `memory @ start()`, `rate(cpu_seconds_total[5m] @ end())`,
	`AGGREGATE GROUPING (memory)`, `AGGREGATE(nothing)`, `avg(max by (type) (memory))`, `SORTED(3, memory)`, `SORTED by (instance) (2, memory)`,
	`SORTED without (instance) (2, memory)`, `quantile(QUANTILE, memory)`, `count_values("value", requests_bucket)`,
	`cpus + (1 COMPARE bool 2)`, `memory BINARY 1.2345`, `0.12345 BINARY memory`, `memory COMPARE bool 1.2345`, `1.2345 COMPARE bool memory`,
	`(1 * 2 + 4 / 6 - (10%7)^2) BINARY memory`, `memory BINARY on (instance, job, type) memory`,
	`sum by (instance, type) (memory) BINARY on (instance, type) group_left (job) memory`, `memory COMPARE bool on (instance, job, type) memory`,
	`memory / on (instance, job, type, __name__) memory`, `sum without (job) (memory) / on (instance, type) group_left memory`,
	`memory / on (instance, job) group_left cpus`, `memory / on (instance, type, job, none) memory`, `memory and ignoring (type) cpus`,
	`memory or cpus`, `memory unless on (instance) (cpus > 4)`, `cpus * Inf`, `cpus * -Inf`, `cpus * NaN`, `memory + -(1)`, `-memory`,
	`timestamp(memory * 1)`, `timestamp(-memory)`, `timestamp(cpus)`, `timestamp(timestamp(cpus))`,
	`1 ARITHMETIC time()`, `time() ARITHMETIC 1`, `time() COMPARE bool 1`, `time() ARITHMETIC time()`, `time() BINARY memory`, `memory BINARY time()`,
	`OVERTIME_over_time(memory[RANGE])`, `quantile_over_time(QUANTILE, memory[RANGE])`, `MATH(memory)`, `MATH(-memory)`,
	`RATE(nothing[5m])`, `RATE(cpu_seconds_total[RANGE])`, `RATE(disk[RANGE])`, `predict_linear(disk[RANGE], 600)`,
	`double_exponential_smoothing(disk[5m], 0.5, 0.1)`, `time()`, `vector(1.23)`, `vector(time())`, `scalar(cpus{instance="host:1"})`, `scalar(memory)`,
	`label_replace(cpus, "job", "to-$1", "instance", "host:(.*)")`, `label_replace(cpus, "job", "to-$1", "instance", "ost:(.*)")`,
	`label_replace(cpus, "job", "$1-$2", "instance", "ho(.*):(.*)")`, `label_replace(cpus, "job", "to-$1", "none", "from-(.*)")`,
	`label_replace(cpus, "job", "to-$1", "none", "(.*)")`, `label_replace(cpus, "job", "", "to", ".*")`, `label_replace(cpus, "~valid", "", "from", "(.*)")`,
	`label_join(cpus, "new", "-", "instance", "job")`, `label_join(cpus, "job", "-", "instance", "job")`, `label_join(cpus, "job", "-", "instance")`,
	`DATE()`, `DATE(success_seconds offset OFFSET)`, `clamp_min(memory, 2)`, `clamp_max(memory, 2)`, `clamp(memory, 0, 1)`, `clamp(memory, 0, 1e12)`,
	`clamp(memory, 1e12, 0)`, `histogram_quantile(QUANTILE, rate(requests_bucket[1m]))`, `histogram_quantile(0.9, sum by (le) (rate(requests_bucket[5m])))`,
	`histogram_quantile(0.9, nothing)`, `histogram_quantile(0.9, memory)`, `histogram_quantile(0.9, {__name__=~"requests_.+"})`,
	`absent(memory)`, `absent(nothing)`, `absent(nothing{job="x"})`, `sort(memory)`, `sort_desc(memory)`, `sort_by_label(memory, "type")`,
	`max_over_time((time() - max(success_seconds) < 1000)[5m:10s] offset 5m)`, `avg_over_time(rate(cpu_seconds_total[1m])[2m:10s])`,
	`max_over_time(sum(rate(cpu_seconds_total[5m]))[1h:])`,
}

// variants returns the pattern with each choice for the names in it.
func variants(pattern string) []string {
	for name, of := range choices {
		before, after, ok := strings.Cut(pattern, name)
		if !ok {
			continue
		}
		var all []string
		for _, x := range of {
			all = append(all, variants(before+x+after)...)
		}
		return all
	}
	return []string{pattern}
}

// demoStore has what a small service tells of itself: gauges, counters with resets, buckets, and
// a metric that comes and goes.
func demoStore(r *rand.Rand) model.Reader {
	b := &model.Batch{}
	add := func(value func(t int64) float64, name string, ls ...string) {
		from := len(b.T)
		for t := r.Int64N(5000); t < 3*3600_000; t += 5000 {
			if name != "sometimes" || t/600_000%2 == 0 {
				b.T, b.V = append(b.T, t), append(b.V, value(t))
			}
		}
		key := model.AppendKey(nil, labels.FromStrings(append([]string{"__name__", name, "job", "demo"}, ls...)...))
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: from, To: len(b.T)})
	}
	counter := func(most float64) func(int64) float64 {
		v := 0.
		return func(int64) float64 {
			if v += r.Float64() * most; r.IntN(1000) == 0 {
				v = 0
			}
			return v
		}
	}
	for i := range 3 {
		instance := fmt.Sprintf("host:%d", i)
		add(func(int64) float64 { return float64(2 + 2*i) }, "cpus", "instance", instance)
		add(func(t int64) float64 { return float64(t / 60_000 * 60) }, "success_seconds", "instance", instance)
		add(func(int64) float64 { return 1 }, "sometimes", "instance", instance)
		add(func(t int64) float64 { return 1e11 + float64(t)*1000 + r.NormFloat64() }, "disk", "instance", instance)
		for _, kind := range []string{"free", "used", "cached"} {
			add(func(int64) float64 { return float64(r.Int64N(1 << 34)) }, "memory", "instance", instance, "type", kind)
			add(counter(5), "cpu_seconds_total", "instance", instance, "mode", kind)
		}
		sum := make([]float64, 3*3600)
		for _, le := range []string{"0.1", "0.5", "2.5", "+Inf"} {
			add(func(t int64) float64 {
				if r.IntN(3) == 0 {
					sum[t/5000]++
				}
				return sum[t/5000] + float64(t/5000)
			}, "requests_bucket", "instance", instance, "le", le)
		}
		add(counter(3), "requests_sum", "instance", instance)
	}
	return newFixed(b)
}

// TestQuantileWarnings compares the warnings for a parameter that is NaN at the first step and out
// of range at the second.
func TestQuantileWarnings(t *testing.T) {
	c := newComparison(t, newFixed(&model.Batch{}), evaluations{})
	for _, factor := range []string{"2", "-2", "Inf", "-Inf"} {
		c.compare("warnings", "quantile("+factor+" * time() / time(), vector(time()))", times{0, 1000, time.Second})
	}
	if c.by["columns"] != 2*4 {
		t.Errorf("not all expressions were evaluated on columns: %v", c.by)
	}
}

// TestSubMillisecondDurations compares ranges and offsets that Prometheus adds before truncating.
func TestSubMillisecondDurations(t *testing.T) {
	b := &model.Batch{T: []int64{10_000, 11_000, 12_000}, V: []float64{100, 101, 102}}
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "c")), To: len(b.T)}}
	c := newComparison(t, newFixed(b), evaluations{})
	at := times{11_000, 13_000, 500 * time.Millisecond}
	for _, expr := range []string{`increase(c[2.0005] offset -2500ms)`, `increase(c[2.0005] offset 0.0005)`, `increase(c[2s] offset -0.0005)`} {
		got, err := c.evaluate(expr, at)
		if err != nil {
			t.Fatal(err)
		}
		reference, err := c.query(expr, at)
		if err != nil {
			t.Fatal(err)
		}
		if diff := difference(got.Value, reference.Exec(t.Context()).Value, false); diff != "" {
			t.Errorf("%s: %s", expr, diff)
		}
		got.Close()
		reference.Close()
	}
}
