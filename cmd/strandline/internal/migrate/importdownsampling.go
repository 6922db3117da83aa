package migrate

import (
	"fmt"
	"io"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
)

// retentionRules returns the retention rules in the destination's configuration, or nil if they cannot be read.
func (m *importer) retentionRules() []model.RetentionRule {
	var settings struct {
		Rules yaml.Node `yaml:"retention-rules"`
	}
	text, err := m.serverConfig()
	if err != nil || yaml.Unmarshal(text, &settings) != nil || settings.Rules.IsZero() {
		return nil
	}
	text, err = yaml.Marshal(&settings.Rules)
	if err != nil {
		return nil
	}
	rules, err := new(config.Config).ParseRetentionRules(string(text))
	if err != nil {
		return nil
	}
	return rules
}

// downsamplingCheck warns once if imported samples are old enough for the destination to downsample them. It does so
// immediately, because an import can take hours.
type downsamplingCheck struct {
	rules  []model.RetentionRule
	now    time.Time
	out    io.Writer
	warned bool
}

// observe implements importplan.Options.Observe.
func (c *downsamplingCheck) observe(key []byte, floatTimes []int64) {
	if c.warned || len(c.rules) == 0 || len(floatTimes) == 0 {
		return
	}
	age := c.now.Sub(time.UnixMilli(slices.Min(floatTimes)))
	isDue := func(r model.RetentionRule) bool { return r.DownsampleAfter > 0 && age > r.DownsampleAfter }
	if !slices.ContainsFunc(c.rules, isDue) || model.CheckKey(key) != nil {
		return
	}
	series := model.KeyLabels(key)
	i := slices.IndexFunc(c.rules, func(r model.RetentionRule) bool { return labels.Selector(r.Matchers).Matches(series) })
	if i < 0 || !isDue(c.rules[i]) {
		return
	}
	c.warned = true
	fmt.Fprintf(c.out, "warning: the server's retention rule %s permanently downsamples imported samples older than %s, without a confirmation; "+
		"to keep them raw until the import is complete and verified, remove downsample-after from the rule, reload the server, and import all samples again\n",
		c.rules[i].Selector(), commonmodel.Duration(c.rules[i].DownsampleAfter))
}
