package promconfig

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"net"
	nethttp "net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/units"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/consul"
	_ "github.com/prometheus/prometheus/discovery/dns" // registers dns_sd_configs
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/http"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/moby"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"go.yaml.in/yaml/v2"
	"k8s.io/client-go/tools/clientcmd"

	serverconfig "github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/internal/alertmanagersd"
	"github.com/strandline-db/strandline/server/internal/providers"
	"github.com/strandline-db/strandline/server/internal/redact"
)

const (
	// staticJob is the job of Sources.Targets.
	staticJob = "static"
	// staticInterval is the scrape interval of staticJob if there is no configuration file.
	staticInterval = 15 * time.Second
	// bytesPerSample converts the default body_size_limit to the default sample_limit. Each sample
	// takes hundreds of bytes of memory, however short its line is.
	bytesPerSample = 32
)

// Sources are the settings from which Load builds a Config.
type Sources struct {
	File             string   // path of a Prometheus configuration file; optional
	Whole            bool     // File is config.file, whose rule and alerting sections also apply
	RemoteWrite      bool     // the remote_write section also applies; requires Whole
	Targets          []string // additional targets, as host:port
	DefaultBodyBytes int64    // body_size_limit of jobs that do not set one
	MaxBodyBytes     int64    // replaces DefaultBodyBytes if it is larger
	Clustered        bool     // the server is a cluster node
}

// Config is a validated Prometheus configuration.
type Config struct {
	// Warnings describe the parts of the configuration that have no effect or are probably mistakes.
	Warnings []string
	// FileJobs identifies the configuration of each job in Sources.File, for comparison with other nodes.
	// The values do not depend on formatting or on the directory of the file, and contain credentials.
	FileJobs map[string]string
	// Settings has the parts of the file that correspond to settings. It is nil unless Sources.Whole is set.
	Settings *serverconfig.PrometheusFile
	// RemoteWrite is empty unless Sources.RemoteWrite is set.
	RemoteWrite []RemoteWrite
	// Files has the paths and patterns of the main file and of its scrape_config_files and rule_files, even if they match nothing.
	Files []string
	// PendingObjects has the sources of Kubernetes objects whose jobs and rules may still be missing. The caller sets it.
	PendingObjects []providers.Pending
	// Precedence applies to the jobs of a result of LoadAdded. The caller sets it before it calls With.
	Precedence Precedence

	Alerting alertmanagersd.Config // empty unless Sources.Whole is set
	Global   config.GlobalConfig
	Jobs     map[string]*config.ScrapeConfig // by name, like the following maps
	// Digests has a hash of each job. It does not depend on secrets or on the directory of the file.
	Digests map[string]uint64
	Clients map[string]*nethttp.Client
	Added   map[string]bool // the jobs from LoadAdded
	// JobPrecedence has the Precedence of each job that With has added.
	JobPrecedence map[string]Precedence
	// VersionLimits has the limits that release 0.6.0 gives each job, which ignore Sources.DefaultBodyBytes. Nodes compare jobs
	// with these, because a node whose job differs from that of the others gets none of its targets.
	VersionLimits map[string]Limits
	// DefaultProtocols has the jobs for which neither they nor global set scrape_protocols. The jobs themselves keep Prometheus'
	// default, because nodes of different releases compare them.
	DefaultProtocols map[string]bool

	sources Sources
	dial    commonconfig.DialContextFunc // see WithDialer
}

// Load reads and validates a configuration, including the files that scrape_config_files lists.
func Load(s Sources) (*Config, error) {
	c := &Config{
		FileJobs:         map[string]string{},
		Global:           config.DefaultGlobalConfig,
		Jobs:             map[string]*config.ScrapeConfig{},
		Digests:          map[string]uint64{},
		Clients:          map[string]*nethttp.Client{},
		VersionLimits:    map[string]Limits{},
		DefaultProtocols: map[string]bool{},
		sources:          s,
	}
	setting := "scrape-config"
	if s.Whole {
		setting = "config.file"
		c.Settings = &serverconfig.PrometheusFile{}
	}
	if s.File == "" {
		c.Global.ScrapeInterval = model.Duration(staticInterval)
	} else if err := c.loadMainFile(s.File); err != nil {
		return nil, fmt.Errorf("%s: %w", setting, redactError(err))
	}
	if len(s.Targets) > 0 {
		if err := c.addStaticJob(s.Targets); err != nil {
			return nil, fmt.Errorf("scrape: %w", redactError(err))
		}
	}
	for _, name := range c.JobNames() {
		if err := c.finishJob(c.Jobs[name], s); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Limits are the body_size_limit and sample_limit of a job.
type Limits struct {
	BodySize units.Base2Bytes
	Samples  uint
}

// limitsOf returns the limits of a job, with the defaults for a body size in bytes.
func limitsOf(job *config.ScrapeConfig, defaultBytes int64) Limits {
	bodySize := cmp.Or(job.BodySizeLimit, units.Base2Bytes(defaultBytes))
	return Limits{bodySize, cmp.Or(job.SampleLimit, uint(max(int64(bodySize), defaultBytes, bytesPerSample)/bytesPerSample))}
}

// finishJob applies Strandline's default limits to a job, and checks it.
func (c *Config) finishJob(job *config.ScrapeConfig, s Sources) error {
	c.VersionLimits[job.JobName] = limitsOf(job, s.MaxBodyBytes)
	limits := limitsOf(job, max(s.DefaultBodyBytes, s.MaxBodyBytes))
	job.BodySizeLimit = limits.BodySize
	job.SampleLimit = limits.Samples
	if job.ScrapeFailureLogFile != "" {
		c.ignoref("job %q: scrape_failure_log_file is not supported and is ignored; set log-level to debug to log failed scrapes", job.JobName)
		job.ScrapeFailureLogFile = ""
	}
	if err := c.checkJob(job, s.Clustered); err != nil {
		return fmt.Errorf("scrape job %q: %w", job.JobName, redactError(err))
	}
	return nil
}

// JobNames returns the sorted names of the jobs.
func (c *Config) JobNames() []string { return slices.Sorted(maps.Keys(c.Jobs)) }

func (c *Config) warnf(format string, args ...any) {
	c.Warnings = append(c.Warnings, redact.Text(fmt.Sprintf(format, args...)))
}

// mainFile is the top level of prometheus.yml. The other sections are not decoded here, because they may
// use discovery types that this binary does not contain.
type mainFile struct {
	Global *config.GlobalConfig   `yaml:"global"`
	Jobs   []*config.ScrapeConfig `yaml:"scrape_configs"`
	Files  []string               `yaml:"scrape_config_files"`
	Other  map[string]any         `yaml:",inline"`
}

func (c *Config) loadMainFile(path string) error {
	c.Files = append(c.Files, path)
	var f mainFile
	doc, err := readYAML(path, &f)
	if err != nil {
		return err
	}
	if f.Global != nil {
		c.Global = *f.Global
	}
	if err := c.reportIgnored(path, doc, f.Other); err != nil {
		return err
	}
	if err := c.addJobs(path, f.Jobs); err != nil {
		return err
	}
	for _, pattern := range f.Files {
		resolved := commonconfig.JoinDir(filepath.Dir(path), pattern)
		c.Files = append(c.Files, resolved)
		paths, err := filepath.Glob(resolved)
		if err != nil {
			return fmt.Errorf("%s: scrape_config_files: %q: %w", path, pattern, err)
		}
		if len(paths) == 0 {
			c.warnf("%s: scrape_config_files: no file matches %q", path, pattern)
		}
		for _, included := range paths {
			var f config.ScrapeConfigs
			if _, err := readYAML(included, &f); err != nil {
				return err
			}
			if err := c.addJobs(included, f.ScrapeConfigs); err != nil {
				return err
			}
		}
	}
	if c.Settings != nil {
		return c.loadWholeFile(path, doc)
	}
	if len(c.Jobs) == 0 {
		c.warnf("%s: the file has no scrape_configs", path)
	}
	return nil
}

// explainYAMLError rewrites the decoder's errors, which name Go types.
func explainYAMLError(text string) string {
	for _, rewrite := range [][2]string{
		{`field (\w+_sd_configs) not found in type .*`, "$1 is not supported; use static_configs or file, DNS, HTTP, Kubernetes, Consul or Docker discovery, " +
			"or scrape this job with an agent that sends remote write (see `strandline manual scraping`)"},
		{`field ((?:static|\w*relabel|\w+_sd)_config) not found in type .*`, `unknown key "$1": use "${1}s"`},
		{`field (.*) not found in type .*`, `unknown key "$1"`},
		{`field (.*) already set in type .*`, `key "$1" is repeated`},
		{`cannot unmarshal .* into (\[\]|model\.LabelNames).*`, "expected a list"},
		{`cannot unmarshal .* into (bool|string|u?int|float)\d*`, "expected a single value of type $1"},
		{`cannot unmarshal !!(\w+).* into .*`, "a value of the YAML type $1 is not valid here"},
	} {
		text = regexp.MustCompile(rewrite[0]).ReplaceAllString(text, rewrite[1])
	}
	return text
}

// reportIgnored adds a warning for each key of Prometheus that has no effect. Any other
// top-level key is an error.
func (c *Config) reportIgnored(path string, doc *document, sections map[string]any) error {
	const wholeFile = "pass the file with --config.file instead of --scrape-config"
	advice := map[string]string{
		"alerting":                      wholeFile,
		"rule_files":                    wholeFile,
		"remote_write":                  wholeFile,
		"remote_read":                   "queries read only Strandline's own storage",
		"storage":                       "use retention and the other storage settings",
		"tracing":                       "use the traces-url setting",
		"otlp":                          wholeFile,
		"runtime":                       "use the GOGC environment variable",
		"global.evaluation_interval":    wholeFile,
		"global.rule_query_offset":      wholeFile,
		"global.external_labels":        wholeFile,
		"global.query_log_file":         "see `strandline manual queries` for slow queries",
		"global.query_max_series":       "use the query-max-series setting",
		"global.query_max_samples_read": "use the query-max-samples setting",
		"global.query_max_duration":     "use the query-timeout setting",
	}
	for _, key := range slices.Sorted(maps.Keys(sections)) {
		if advice[key] == "" || strings.Contains(key, ".") {
			return fmt.Errorf("%s: unknown section %q; this must be a Prometheus configuration file, and Strandline's own settings belong in --config", path, key)
		}
	}
	var raw struct{ Global map[string]any }
	if err := doc.decodeKnown(&raw); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, key := range slices.Sorted(maps.Keys(advice)) {
		value := sections[key]
		if name, ok := strings.CutPrefix(key, "global."); ok {
			value = raw.Global[name]
		}
		if value != nil && (c.Settings == nil || advice[key] != wholeFile) {
			c.ignoref("%s: %s is not supported and is ignored; %s", path, key, advice[key])
		}
	}
	return nil
}

// addJobs applies the global defaults to the jobs of a file, and resolves their relative paths.
func (c *Config) addJobs(path string, jobs []*config.ScrapeConfig) error {
	for _, job := range jobs {
		if err := c.addJob(job); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		c.FileJobs[job.JobName] = fmt.Sprintf("%x %q", c.Digests[job.JobName], InlineCredentials(&job.HTTPClientConfig))
		job.SetDirectory(filepath.Dir(path))
	}
	return nil
}

// InlineCredentials returns the password, token or client secret of a job, which its digest omits.
func InlineCredentials(c *commonconfig.HTTPClientConfig) string {
	switch {
	case c.BasicAuth != nil:
		return string(c.BasicAuth.Password)
	case c.Authorization != nil:
		return string(c.Authorization.Credentials)
	case c.OAuth2 != nil:
		return string(c.OAuth2.ClientSecret)
	}
	return ""
}

func (c *Config) addJob(job *config.ScrapeConfig) error {
	// Validate sets the protocols, and rejects a nil job.
	defaultProtocols := job != nil && job.ScrapeProtocols == nil && c.Global.ScrapeProtocols == nil
	if err := job.Validate(c.Global); err != nil {
		return err
	}
	if c.Jobs[job.JobName] != nil {
		return fmt.Errorf("the job name %q is used more than once; rename one of the jobs", job.JobName)
	}

	hash := fnv.New64a()
	err := yaml.NewEncoder(hash).Encode(job)
	c.Jobs[job.JobName] = job
	c.Digests[job.JobName] = hash.Sum64()
	c.DefaultProtocols[job.JobName] = defaultProtocols
	return err
}

func (c *Config) addStaticJob(addresses []string) error {
	job := config.DefaultScrapeConfig
	job.JobName = staticJob
	static := discovery.StaticConfig{{Source: "0"}}
	for _, address := range addresses {
		static[0].Targets = append(static[0].Targets, model.LabelSet{model.AddressLabel: model.LabelValue(address)})
	}
	job.ServiceDiscoveryConfigs = discovery.Configs{static}
	return c.addJob(&job)
}

// checkJob finds the errors that the scrape and discovery managers would only log after they have
// replaced the previous configuration.
func (c *Config) checkJob(job *config.ScrapeConfig, clustered bool) (err error) {
	if job.BodySizeLimit < 0 {
		return errors.New("body_size_limit must not be negative")
	}
	if c.Clients[job.JobName], err = newJobClient(job, c.dial); err != nil {
		return err
	}
	for _, sd := range job.ServiceDiscoveryConfigs {
		if static, ok := sd.(discovery.StaticConfig); ok {
			err = c.checkStaticTargets(job, static, clustered)
		} else {
			err = c.checkDiscovery(fmt.Sprintf("job %q", job.JobName), sd)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkDiscovery checks a discovery configuration. Warnings begin with owner.
func (c *Config) checkDiscovery(owner string, sd discovery.Config) (err error) {
	switch sd := sd.(type) {
	case *http.SDConfig:
		_, err = commonconfig.NewClientFromConfig(sd.HTTPClientConfig, owner)
	case *consul.SDConfig:
		_, err = commonconfig.NewClientFromConfig(sd.HTTPClientConfig, owner)
	case *moby.DockerSDConfig:
		_, err = commonconfig.NewClientFromConfig(sd.HTTPClientConfig, owner)
	case *moby.DockerSwarmSDConfig:
		_, err = commonconfig.NewClientFromConfig(sd.HTTPClientConfig, owner)
	case *kubernetes.SDConfig:
		err = c.checkKubernetes(owner, sd)
	case *file.SDConfig:
		for _, pattern := range sd.Files {
			if paths, _ := filepath.Glob(pattern); len(paths) == 0 { // an invalid pattern matches nothing
				c.warnf("%s: file_sd_configs: no file matches %q yet", owner, pattern)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("%s_sd_configs: %w", sd.Name(), err)
	}
	return nil
}

// checkKubernetes checks the credentials for the API server. A missing service account is only a warning,
// because configurations are also checked outside of the cluster.
func (c *Config) checkKubernetes(owner string, sd *kubernetes.SDConfig) (err error) {
	switch {
	case sd.KubeConfig != "":
		_, err = clientcmd.BuildConfigFromFlags("", sd.KubeConfig)
	case sd.APIServer.URL != nil:
		_, err = commonconfig.NewClientFromConfig(sd.HTTPClientConfig, owner)
	case os.Getenv("KUBERNETES_SERVICE_HOST") == "":
		c.warnf("%s: Kubernetes discovery finds no targets outside of a pod unless it has a kubeconfig file or api_server", owner)
	}
	return err
}

func (c *Config) checkStaticTargets(job *config.ScrapeConfig, groups discovery.StaticConfig, clustered bool) error {
	warned := false
	for _, group := range groups {
		targets, errs := scrape.TargetsFromGroup(group, job, nil, labels.NewBuilder(labels.EmptyLabels()))
		if err := errors.Join(errs...); err != nil {
			return err
		}
		for _, t := range targets {
			u := t.URL()
			if strings.Contains(u.Host, "@") {
				return fmt.Errorf("the target %s contains credentials, which would be stored in its instance label; use basic_auth", u.Host)
			}
			if clustered && !warned && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()) {
				warned = true
				c.warnf("job %q: %s refers to a different host when another node takes over scraping; use an address that all nodes can reach",
					job.JobName, u.Host)
			}
		}
	}
	return nil
}

func redactError(err error) error { return errors.New(redact.Text(err.Error())) }
