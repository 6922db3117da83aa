package promconfig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"

	serverconfig "github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/internal/redact"
)

// wholeFileSections are the parts of prometheus.yml that only apply with Sources.Whole.
type wholeFileSections struct {
	Global    map[string]any        `yaml:"global"` // shows which keys are set
	RuleFiles []string              `yaml:"rule_files"`
	Alerting  config.AlertingConfig `yaml:"alerting"`
	OTLP      *config.OTLPConfig    `yaml:"otlp"`
	Other     otherSections         `yaml:",inline"`
}

// ignoref reports a part of the file that has no effect.
func (c *Config) ignoref(format string, args ...any) {
	if c.Settings == nil {
		c.warnf(format, args...)
		return
	}
	c.Settings.Ignored = append(c.Settings.Ignored, redact.Text(fmt.Sprintf(format, args...)))
}

// loadWholeFile sets c.Settings and c.Alerting from the main file.
func (c *Config) loadWholeFile(path string, doc *document) error {
	var f wholeFileSections
	if err := doc.decode(&f); err != nil {
		return fmt.Errorf("%s: %s", path, explainYAMLError(err.Error()))
	}
	if f.Global["evaluation_interval"] != nil {
		c.Settings.EvaluationInterval = new(time.Duration(c.Global.EvaluationInterval))
	}
	if f.Global["rule_query_offset"] != nil {
		c.Settings.RuleQueryOffset = new(time.Duration(c.Global.RuleQueryOffset))
	}
	if f.OTLP != nil {
		if err := serverconfig.CheckOTLP(f.OTLP); err != nil {
			return fmt.Errorf("%s: otlp: %w", path, err)
		}
		c.Settings.OTLP = f.OTLP
	}
	if err := c.loadRemoteWrite(path, doc); err != nil {
		return fmt.Errorf("%s: remote_write: %w", path, err)
	}
	if err := c.loadRetention(doc); err != nil {
		return fmt.Errorf("%s: storage: %w", path, err)
	}
	c.Settings.ExternalLabels = c.expandExternalLabels(path)
	for _, pattern := range f.RuleFiles {
		pattern = commonconfig.JoinDir(filepath.Dir(path), pattern)
		c.Files = append(c.Files, pattern)
		switch paths, err := filepath.Glob(pattern); {
		case err != nil:
			return fmt.Errorf("%s: rule_files: %q: %w", path, pattern, err)
		case len(paths) == 0: // Unlike the rule-files setting, Prometheus accepts the name of a missing file.
			c.ignoref("%s: rule_files: no file matches %q", path, pattern)
		default:
			c.Settings.RuleFiles = append(c.Settings.RuleFiles, pattern)
		}
	}
	if err := c.loadAlerting(&f.Alerting, filepath.Dir(path)); err != nil {
		return fmt.Errorf("%s: alerting: %w", path, err)
	}
	return nil
}

// loadRetention records the retention of Prometheus in c.Settings. It does not validate the rest of the storage section.
func (c *Config) loadRetention(doc *document) error {
	var f struct {
		Storage struct {
			TSDB struct{ Retention config.TSDBRetentionConfig }
		}
	}
	if err := doc.decodeKnown(&f); err != nil {
		return errors.New(explainYAMLError(err.Error()))
	}

	retention := f.Storage.TSDB.Retention
	c.Settings.Retention = time.Duration(retention.Time)
	c.Settings.LimitsSize = retention.Size > 0 || retention.Percentage > 0
	return nil
}

// expandExternalLabels replaces $NAME and ${NAME} with environment variables and $$ with $, as Prometheus does.
func (c *Config) expandExternalLabels(path string) labels.Labels {
	b := labels.NewBuilder(labels.EmptyLabels())
	c.Global.ExternalLabels.Range(func(l labels.Label) {
		b.Set(l.Name, os.Expand(l.Value, func(name string) string {
			if name == "$" {
				return name
			}
			value := os.Getenv(name)
			if value == "" {
				c.ignoref("%s: global.external_labels.%s: the environment variable %s is not set", path, l.Name, name)
			}
			return value
		}))
	})
	return b.Labels()
}
