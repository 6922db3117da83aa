package collect

import (
	"cmp"
	"errors"
	"fmt"

	prometheusconfig "github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/internal/kafka"
	"github.com/strandline-db/strandline/server/internal/kube"
	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/rules"
)

// defaultBodySizeLimit ends the response of a broken exporter. It is far above real responses, because Prometheus has no
// default limit, and scrape-memory-bytes bounds the memory.
const defaultBodySizeLimit = 1 << 30

// Config is a validated configuration of a Collector. Create it with Load, and do not modify it.
type Config struct {
	// Settings are those that Load received, combined with the parts of config.file that correspond to settings,
	// such as rule_files and external_labels.
	Settings *config.Config
	// Warnings describe the parts of the scrape configuration that have no effect or are probably mistakes.
	Warnings []string
	// Files has the paths and patterns of prometheus.yml and of its scrape_config_files and rule_files, even if they
	// match nothing.
	Files []string
	// Jobs identifies the configuration of each job in these files by name, for [config.Config.Shared]. The values
	// contain credentials.
	Jobs map[string]string
	// RemoteWrite is the remote_write section of config.file. It is empty unless the remote-write setting is enabled.
	// A Collector does not forward samples.
	RemoteWrite []RemoteWrite

	file *promconfig.Config
}

// RemoteWrite is one entry of the remote_write section.
type RemoteWrite struct {
	// Name is the entry's name, or else the host and a hash of its URL. It is unique and not secret.
	Name string
	// Contents is the entry in a form that does not depend on formatting. It can contain credentials.
	Contents string
	// Config is the validated entry, with its paths resolved.
	Config *prometheusconfig.RemoteWriteConfig
}

// Load reads config.file or scrape-config, if one of them is set, and adds the targets of the scrape setting.
func Load(settings *config.Config) (*Config, error) {
	file, err := promconfig.Load(promconfig.Sources{
		File:             cmp.Or(settings.ConfigFile, settings.ScrapeConfig),
		Whole:            settings.ConfigFile != "",
		RemoteWrite:      settings.RemoteWrite,
		Targets:          settings.ScrapeTargets,
		MaxBodyBytes:     settings.MaxBodyBytes,
		DefaultBodyBytes: defaultBodySizeLimit,
		Clustered:        settings.ClusterNode != "",
	})
	if err != nil {
		return nil, err
	}
	if err := settings.CheckPrometheusFile(file.Settings); err != nil {
		return nil, fmt.Errorf("config.file: %w", err)
	}

	c := &Config{
		Settings: settings.WithPrometheusFile(file.Settings),
		Warnings: file.Warnings,
		Files:    file.Files,
		Jobs:     file.FileJobs,
		file:     file,
	}
	for _, entry := range file.RemoteWrite {
		c.RemoteWrite = append(c.RemoteWrite, RemoteWrite(entry))
	}
	return c, nil
}

// CheckCredentials returns the errors in the settings and files with which Start would connect to Kafka and
// Kubernetes. It does not connect, and it accepts the Kubernetes settings outside of a pod.
func CheckCredentials(settings *config.Config) error {
	return errors.Join(kafka.Check(&settings.Kafka), kube.Check(&settings.Kubernetes))
}

// Rules are the rules that a Collector combines with those of PrometheusRule objects.
type Rules struct {
	// Groups are the groups of the settings and the rule files.
	Groups []rules.GroupSpec
	// Parser and Defaults are used to load the objects. Parser is required with the kubernetes-objects setting.
	Parser   parser.Parser
	Defaults rules.Defaults
}
