package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	promconfig "github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
)

// PrometheusFile has the parts of config.file that correspond to settings. The caller reads the file.
type PrometheusFile struct {
	RuleFiles      []string // patterns, already resolved from the directory of the file
	ExternalLabels labels.Labels
	// EvaluationInterval and RuleQueryOffset are nil if the file does not set them.
	EvaluationInterval, RuleQueryOffset *time.Duration
	// OTLP is nil if the file has no otlp section.
	OTLP *promconfig.OTLPConfig
	// Alerting has the contents of each block of the alerting section by name, for Config.Shared.
	Alerting map[string]string
	// RemoteWrite has the contents of each entry of remote_write by name, for Config.Shared. They can include secrets.
	RemoteWrite map[string]string
	// SkipsRemoteWrite is set if remote_write has an entry, but the remote-write setting is off.
	SkipsRemoteWrite bool
	// Retention is storage.tsdb.retention.time, or 0 if the file does not set it.
	Retention time.Duration
	// LimitsSize is set if storage.tsdb.retention has a size or a percentage.
	LimitsSize bool
	// Ignored has a message for each part of the file that has no effect.
	Ignored []string
}

// CheckPrometheusFile returns an error for each part of f that has no effect by default, if ignoring it would lose samples
// and no setting confirms that. f can be nil.
func (c *Config) CheckPrometheusFile(f *PrometheusFile) error {
	if f == nil {
		return nil
	}
	var errs []error

	// Neither default is safe: the receivers would get nothing, or every sample twice while Prometheus still runs.
	if f.SkipsRemoteWrite && !c.IsSet("remote-write") {
		errs = append(errs, fmt.Errorf("%s has a remote_write section; set --remote-write to send samples to its receivers, "+
			"or --remote-write=false to ignore it, for example while Prometheus still sends them", c.ConfigFile))
	}

	// The retention of the file is not applied, because it is meant for the history and the disk of another server.
	if f.Retention > c.Retention && !c.IsSet("retention") {
		errs = append(errs, fmt.Errorf("%s: storage.tsdb.retention.time is ignored, and the default retention is only %v; "+
			"set --retention=%v to keep samples as long as Prometheus does, or set another duration",
			c.ConfigFile, model.Duration(c.Retention), model.Duration(f.Retention)))
	}
	if f.LimitsSize && !c.IsSet("retention-bytes") {
		errs = append(errs, fmt.Errorf("%s: the size limit in storage.tsdb.retention is ignored, so the disk could fill up; "+
			"set --retention-bytes to a size, or to 0 for no limit", c.ConfigFile))
	}
	return errors.Join(errs...)
}

// WithPrometheusFile returns a copy of c that includes the settings of f, or c itself if f is nil. Lists are
// combined. If both set a duration, otlp or the same external label, c takes precedence and Ignored reports it.
func (c *Config) WithPrometheusFile(f *PrometheusFile) *Config {
	if f == nil {
		return c
	}

	out := *c
	out.values = maps.Clone(c.values)
	out.alerting = f.Alerting
	out.ignored = slices.Clone(f.Ignored)
	out.remoteWrite = f.RemoteWrite

	overridden := func(key, setting string) {
		out.ignored = append(out.ignored, fmt.Sprintf("%s: %s is ignored because the %s setting has a different value; remove one of them", c.ConfigFile, key, setting))
	}
	for _, d := range []struct {
		key, setting string
		from, to     *time.Duration
	}{
		{"evaluation_interval", "rule-interval", f.EvaluationInterval, &out.RuleInterval},
		{"rule_query_offset", "rule-query-offset", f.RuleQueryOffset, &out.RuleQueryOffset},
	} {
		switch {
		case d.from == nil:
		case !c.IsSet(d.setting):
			*d.to, out.values[d.setting] = *d.from, model.Duration(*d.from).String()
		case *d.from != *d.to:
			overridden("global."+d.key, d.setting)
		}
	}
	if c.OTLP == nil {
		out.OTLP = f.OTLP
	} else if f.OTLP != nil && sharedOTLP(*f.OTLP).Contents != sharedOTLP(*c.OTLP).Contents {
		overridden("otlp", "otlp")
	}
	merged := labels.NewBuilder(f.ExternalLabels)
	c.ExternalLabels.Range(func(l labels.Label) {
		if v := merged.Get(l.Name); v != "" && v != l.Value {
			overridden("global.external_labels."+l.Name, "external-labels")
		}
		merged.Set(l.Name, l.Value)
	})
	out.ExternalLabels = merged.Labels()
	out.values["external-labels"] = joinList(slices.Sorted(slices.Values(pairs(out.ExternalLabels.Map()))))

	out.RuleFiles = slices.Concat(c.RuleFiles, f.RuleFiles)
	out.values["rule-files"] = joinList(out.RuleFiles)
	return &out
}

// Ignored returns a message for each part of config.file that has no effect. Warnings includes them.
func (c *Config) Ignored() []string { return slices.Clone(c.ignored) }
