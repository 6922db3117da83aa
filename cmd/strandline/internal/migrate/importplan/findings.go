package importplan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/shard/model"
)

// Finding is one result of a Pipeline, for the user.
type Finding struct {
	Topic, Text string
	// Routine is set if the finding only confirms that a check found nothing or did not apply.
	Routine bool
}

// Findings compares labels with the destination, and reports what the Pipeline has changed or found. Call it after Flush.
func (p *Pipeline) Findings(ctx context.Context) (findings []Finding) {
	if p.dropped > 0 {
		findings = append(findings, Finding{Topic: "Relabeling", Text: "--relabel dropped " + english.Plural(p.dropped, "sample", "")})
	}
	findings = append(findings, p.bounds.findings()...)
	if p.overlap != nil {
		findings = append(findings, p.overlap.findings()...)
	}
	if p.conflicts != nil {
		findings = append(findings, p.conflicts.findings(ctx)...)
	}
	if p.hasVMAlertState {
		findings = append(findings, Finding{Topic: "Alerts", Text: "the imported alerts have the label alertgroup, which vmalert adds but Strandline does not; " +
			"check that each alerting rule sets alertgroup and any -external.label of vmalert in its labels, or firing alerts start again as new ones"})
	}
	return findings
}

func isVMAlertState(key []byte) bool {
	return string(model.KeyValue(key, metricName)) == "ALERTS_FOR_STATE" && model.KeyHas(key, "alertgroup")
}

func (c *boundConverter) findings() (findings []Finding) {
	add := func(metrics map[string]bool, format string) {
		if len(metrics) == 0 {
			return
		}
		which := fmt.Sprintf("%s, such as %q,", english.Plural(len(metrics), "metric", ""), slices.Min(slices.Collect(maps.Keys(metrics))))
		findings = append(findings, Finding{Topic: "le and quantile", Text: fmt.Sprintf(format, which)})
	}
	add(c.converted, `in %s values of le or quantile are converted from "1" to "1.0"; --le-format=keep prevents that`)
	add(c.split, `in %s le or quantile has values like "1", but the destination has "1.0", so the series are split; set --le-format=auto`)
	add(c.undecided, `in %s le or quantile has values like "1", which scraping stores as "1.0"; `+
		`if the destination will scrape these metrics, import them with --le-format=float`)
	return findings
}

func (f *overlapFilter) findings() (findings []Finding) {
	if f.samples > 0 || f.interleaved == 0 {
		findings = append(findings, f.finding())
	}
	if f.interleaved > 0 {
		text := fmt.Sprintf("the import adds %s between the destination's own, such as in %.300s, because those are too sparse to prove an overlap; "+
			"sum_over_time counts both, unless --end or --match excludes them", english.Plural(f.interleaved, "sample", ""), f.example)
		findings = append(findings, Finding{Topic: "Possible overlap", Text: text})
	}
	return findings
}

func (f *overlapFilter) finding() Finding {
	const topic = "Overlap"
	if f.samples == 0 {
		return Finding{Topic: topic, Text: "none", Routine: true}
	}
	text := fmt.Sprintf("the destination has its own samples of %d series between %s, so the import ", f.series, model.Span(f.period.from, f.period.to))
	samples := english.Plural(f.samples, "sample", "")
	if f.progress.Evicted {
		samples += ", which can include out-of-order samples, because the import has too many series to track (select fewer with --match)"
	}
	if f.skip {
		return Finding{Topic: topic, Text: text + "skips " + samples + "; --overlap=keep stores them too"}
	}
	return Finding{Topic: topic, Text: text + "interleaves " + samples + "; --overlap=skip omits those"}
}

func (c *conflictCheck) findings(ctx context.Context) (findings []Finding) {
	const topic = "Label conflicts"
	conflicts, err := c.find(ctx)
	switch {
	case err != nil:
		return []Finding{{Topic: topic, Text: fmt.Sprintf("cannot compare labels with the destination: %v", err)}}
	case len(c.newest) == 0:
		return []Finding{{Topic: topic, Text: "not checked, because the import has no series of the metric up", Routine: true}}
	case len(conflicts) == 0:
		return []Finding{{Topic: topic, Text: "none in " + english.Plural(len(c.newest), "compared target", ""), Routine: true}}
	}
	for _, text := range conflicts {
		findings = append(findings, Finding{Topic: topic, Text: text})
	}
	return findings
}
