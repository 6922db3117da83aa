package config

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	promconfig "github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/redact"
	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
)

// Config is every setting's value. See Settings for their meaning.
type Config struct {
	Data, Listen, LogLevel, TLSCert, TLSKey, AuditLog string
	Hosts                                             []string
	OTLPResourceAttributes                            []string
	InfluxValueSuffix                                 bool
	CORSOrigin                                        *regexp.Regexp // nil: none
	EmbeddedFiles                                     bool
	SelfAlerts                                        bool
	Insecure                                          bool
	Isolated                                          bool // Load has cleared the fields that it disables
	Teams                                             []auth.Team
	Users                                             []auth.User
	Tokens                                            []auth.Token
	OIDCProviders                                     []auth.Provider
	ClientCertificates                                []auth.Mapping
	TLSClientCA                                       string
	SessionLength, OIDCSessionLength                  time.Duration
	MaxBodyBytes                                      int64
	MaxConnections                                    int
	AutoMemLimitRatio                                 float64
	AutoMaxProcs                                      bool
	TracesURL                                         string
	TracesRatio                                       float64
	SelfScrapeInterval                                time.Duration

	AutoReload         bool
	AutoReloadInterval time.Duration // also applies to token files

	ConfigFile        string // the setting config.file; see WithPrometheusFile
	RemoteWrite       bool   // the remote_write section of ConfigFile applies
	ScrapeConfig      string
	ScrapeTargets     []string
	ScrapeMemoryBytes int64 // 0: automatic
	Kubernetes        Kubernetes
	Standby           Standby
	// StandbyAllowedDifferences has the settings, scrape jobs and rule groups that the sides of a standby pair do not compare.
	StandbyAllowedDifferences []string

	Retention, WarmAfter, ColdAfter, FlushInterval, MaxFuture time.Duration
	RetentionDiskPercent                                      int
	RetentionBytes, HeadBytes, MinFreeBytes, ScrubRate        int64
	BackupRate                                                int64
	WarmDir, ColdDir, BackupDir, BackupSchedule               string
	BackupKeep                                                int
	SeriesLimits                                              []SeriesLimit
	RetentionRules                                            []model.RetentionRule
	TenantLabel                                               string
	TenantLimits                                              []TenantLimit
	SeriesIdleAfter                                           time.Duration
	MaxFeatureLevel                                           *int // nil: no limit
	IndexCacheBytes                                           int64
	MaxSeries, MaxSeriesPerMetric, Shards                     int
	MaxSeriesAuto                                             bool // MaxSeries is an upper bound, to be lowered to fit the memory limit
	ShardsAuto                                                bool // a cluster node can replace Shards

	OTLP *promconfig.OTLPConfig // nil if it is not set; see OTLPTranslation
	// OTLPIdentifyResources and InfluxBucketLabel are nil for the value auto, which selects the default of the store.
	OTLPIdentifyResources, InfluxBucketLabel *bool

	WriteRelabelConfigs    []*relabel.Config
	WriteRelabelCacheBytes int64

	QueryTimeout, QueryLookbackDelta                    time.Duration
	ReplicaLabel                                        string
	QueryMaxSamples, QueryMaxSeries, QueryMaxConcurrent int
	QueryMaxResponseBytes, QueryCacheBytes              int64
	PromQLFeatures                                      []string

	Dashboards                                     string
	DashboardMaxMetrics, DashboardMaxSeries        int
	DashboardMaxResponseBytes, DashboardCacheBytes int64
	DashboardCacheLife                             time.Duration

	RuleFiles, Alertmanagers                                []string
	ExternalLabels                                          labels.Labels
	ExternalURL, AlertmanagerUser, AlertmanagerPasswordFile string
	RuleInterval, RuleQueryOffset, AlertResendDelay         time.Duration
	AlertMaxSubscriptions                                   int
	WebhookAllow                                            []netip.Prefix
	AlertWebhook                                            webhook.Target
	RuleRepairWindow                                        time.Duration
	AlertOutageTolerance, AlertGracePeriod                  time.Duration

	LiveMaxConnections, LiveMaxSubscriptions, LiveMaxSeries, LiveMaxQueries int
	LiveMaxBackfill, LiveDelay, LiveHorizon, LiveWriteTimeout               time.Duration
	LiveMaxMessageBytes                                                     int64
	LiveOrigins, LiveClientOrigins                                          []string
	LiveCompression                                                         bool

	ClusterNode, ClusterPeers, ClusterJoin, ClusterListen, ClusterAdvertise, Consistency string
	ClusterWithout                                                                       []string
	ClusterFounding                                                                      string
	ClusterInsecure                                                                      bool
	ClusterTLSCert, ClusterTLSKey, ClusterTLSCA                                          string
	ClusterHeartbeat, ClusterCommitTimeout                                               time.Duration
	ClusterZone                                                                          string
	ClusterWeight                                                                        int
	ClusterHealAfter                                                                     time.Duration
	ClusterHealRate                                                                      int64
	ClusterExpectedNodes                                                                 int
	ClusterAutoAdd, ClusterIdleWhenRemoved                                               bool
	ClusterFetchRate                                                                     int64

	Kafka       Kafka
	ObjectStore ObjectStore
	Restore     Restore
	Objectives  []slo.Objective

	values         map[string]string // as written, by name; URLs may contain secrets
	sources        map[string]source // by name; 0 if a setting was not given
	retentionLines []int             // the line of each retention rule in the file
	alerting       map[string]string // PrometheusFile.Alerting
	remoteWrite    map[string]string // PrometheusFile.RemoteWrite
	ignored        []string          // see Ignored
	unknownFlags   []string          // see UnknownFlags
	tokenEntries   []tokenEntry      // the source of Tokens
	providerFiles  []string          // whose contents are in OIDCProviders

	alertWebhookSecretFile string // whose contents are in AlertWebhook
	hasFileSettings        bool
}

// source is where a setting was given.
type source int

const (
	fromFile source = iota + 1
	fromFlag
)

// Load reads the settings. Flags take precedence over the YAML file, and the file over the defaults. file may be empty, and
// flags has only those that were specified; see also Config.UnknownFlags. It reports all errors together.
func Load(file []byte, flags map[string]string) (*Config, error) {
	c := &Config{values: map[string]string{}, sources: map[string]source{}}
	var errs []error
	for _, s := range Settings() {
		if s.FileOnly {
			continue
		}
		if err := c.set(&s, s.Default); err != nil {
			errs = append(errs, fmt.Errorf("default of %s: %w", s.Name, err))
		}
	}
	errs = append(errs, c.parse(file)...)
	unknown := maps.Clone(flags)
	for _, s := range Settings() {
		v, given := flags[s.Name]
		if !given || s.FileOnly {
			continue
		}
		delete(unknown, s.Name)
		c.sources[s.Name] = fromFlag
		if err := c.set(&s, v); err != nil {
			errs = append(errs, fmt.Errorf("flag --%s: %w", s.Name, err))
		}
	}
	c.unknownFlags = slices.Sorted(maps.Keys(unknown))
	if len(errs) == 0 {
		errs = append(c.relations(), c.loadStandby(), c.loadAlertWebhook())
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	c.Restore.connectLike(&c.ObjectStore)
	if c.Isolated {
		c.isolate()
	}
	return c, nil
}

// UnknownFlags returns the sorted names of the flags that Load has ignored, because they are no setting or only one of the file.
func (c *Config) UnknownFlags() []string { return slices.Clone(c.unknownFlags) }

func (c *Config) set(s *Setting, v string) error {
	if err := s.set(c, v); err != nil {
		return fmt.Errorf("%w: %w", ErrBadValue, err)
	}
	c.values[s.Name] = v
	return nil
}

// relations checks what no setting can tell alone.
func (c *Config) relations() (errs []error) {
	if (c.TLSCert == "") != (c.TLSKey == "") {
		errs = append(errs, fmt.Errorf("tls-cert and tls-key: %w: set both or neither", ErrBadValue))
	}
	if len(c.TenantLimits) > 0 && c.TenantLabel == "" {
		errs = append(errs, fmt.Errorf("tenant-limits: %w: requires tenant-label", ErrBadValue))
	}
	if (c.ClusterNode == "") != (c.ClusterPeers+c.ClusterJoin == "") {
		errs = append(errs, fmt.Errorf("cluster-node and cluster-peers or cluster-join: %w: set both or neither", ErrBadValue))
	}
	if c.ClusterJoin != "" && c.ClusterListen == "" {
		errs = append(errs, fmt.Errorf("cluster-join: %w: requires cluster-listen", ErrBadValue))
	}
	if given := c.ClusterTLSCert != ""; given != (c.ClusterTLSKey != "") || given != (c.ClusterTLSCA != "") {
		errs = append(errs, fmt.Errorf("cluster-tls-cert, cluster-tls-key and cluster-tls-ca: %w: set all or none", ErrBadValue))
	}
	if (c.AlertmanagerUser == "") != (c.AlertmanagerPasswordFile == "") {
		errs = append(errs, fmt.Errorf("alertmanager-user and alertmanager-password-file: %w: set both or neither", ErrBadValue))
	}
	if c.ConfigFile != "" && c.ScrapeConfig != "" {
		errs = append(errs, fmt.Errorf("config.file and scrape-config: %w: set only one, and list further files of jobs under scrape_config_files", ErrBadValue))
	}
	if c.BackupSchedule != "" && c.BackupDir == "" {
		errs = append(errs, fmt.Errorf("backup-schedule: %w: requires backup-dir", ErrBadValue))
	}
	if c.ColdAfter < c.WarmAfter {
		errs = append(errs, fmt.Errorf("cold-after: %w: must not be less than warm-after", ErrBadValue))
	}
	return slices.Concat(errs, c.checkAccess(), c.Kafka.check(), c.ObjectStore.check(c.Restore.From.URL != ""), c.Restore.check(), c.checkRetentionRules())
}

// IsSet reports whether a setting was given in the file or as a flag.
func (c *Config) IsSet(name string) bool { return c.sources[name] != 0 }

// FileIsEmpty reports whether the configuration file has nothing but comments, or was not given.
func (c *Config) FileIsEmpty() bool { return !c.hasFileSettings }

// Values returns every setting as it was written, by name, without users and tokens.
func (c *Config) Values() map[string]string { return maps.Clone(c.values) }

// Files returns the patterns of the rule files, and the paths of the files that oidc-providers and the secret of alert-webhook
// were loaded from.
func (c *Config) Files() []string {
	files := slices.Concat(c.RuleFiles, c.providerFiles)
	if c.alertWebhookSecretFile != "" {
		files = append(files, c.alertWebhookSecretFile)
	}
	return files
}

// MapURLs returns a copy of c whose Values and YAML report the result of f for each URL setting.
func (c *Config) MapURLs(f func(string) string) *Config {
	out := *c
	out.values = maps.Clone(c.values)
	for _, s := range Settings() {
		if value := c.values[s.Name]; s.Type == "url" {
			out.values[s.Name] = f(value)
		}
	}
	return &out
}

// Redacted returns a copy of c whose Values and YAML hide the credentials in URLs.
func (c *Config) Redacted() *Config {
	return c.MapURLs(redact.Value).WithValues(map[string]string{"alert-webhook": c.alertWebhookOrigin()})
}

// Warnings returns the valid settings that probably do not have the intended effect.
func (c *Config) Warnings() []string {
	warnings := append(c.retentionWarnings(), c.ignored...)
	warnings = append(warnings, c.teamWarnings()...)
	if c.cannotReceiveSamples() {
		warnings = append(warnings, noWriterWarning)
	}
	for _, o := range c.Objectives {
		for _, w := range o.Warnings() {
			warnings = append(warnings, fmt.Sprintf("slo %q: %s", o.Name, w))
		}
	}
	if c.Isolated {
		warnings = append(warnings, IsolatedWarning)
	}
	if c.RemoteWrite && len(c.remoteWrite) == 0 {
		warnings = append(warnings, "remote-write is set, but no samples are forwarded; pass a file that has a remote_write section with config.file")
	}
	if c.SelfAlertsLackMetrics() {
		warnings = append(warnings, SelfScrapeWarning)
	}
	if c.sources["object-store-backup-keep"] != 0 && c.ObjectStore.BackupKeep == 0 && c.ObjectStore.URL != "" {
		warnings = append(warnings, "object-store: backup: keep is 0, which disables continuous backup and does not mean forever; set a duration such as 14d, or remove the setting")
	}
	return warnings
}

// YAML returns the settings as a file, without users and tokens. It omits retention settings that are
// not set, because their default is not necessarily in effect.
func (c *Config) YAML() string {
	var b strings.Builder
	retention := c.RetentionSettings()
	unset := map[string]bool{"retention": retention.Retention == nil, "retention-bytes": retention.Bytes == nil}
	for _, s := range Settings() {
		if v := c.values[s.Name]; v != "" && !unset[s.Name] {
			fmt.Fprintf(&b, "%s: %s\n", s.Name, quote(v))
		}
	}
	if len(c.RetentionRules) > 0 {
		b.WriteString("retention-rules:\n" + c.RetentionRulesYAML())
	} else if retention.Rules != nil {
		b.WriteString("retention-rules: []\n")
	}
	return b.String() + c.otlpYAML() + c.relabelConfigsYAML()
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// InForce returns the settings in effect after a reload: the reloadable ones of now, and the others of c.
func (c *Config) InForce(now *Config) *Config {
	out := *c
	out.values = maps.Clone(c.values)
	out.sources = maps.Clone(c.sources)

	// These settings exist only in the file.
	out.Users = now.Users
	out.Tokens = now.Tokens
	out.Objectives = now.Objectives
	out.SeriesLimits = now.SeriesLimits
	out.RetentionRules = now.RetentionRules
	out.WriteRelabelConfigs = now.WriteRelabelConfigs
	out.TenantLimits = now.TenantLimits
	out.Teams = now.Teams
	out.tokenEntries = now.tokenEntries
	out.providerFiles = now.providerFiles
	out.OTLP = now.OTLP
	out.OIDCProviders = now.OIDCProviders
	out.ClientCertificates = now.ClientCertificates

	for _, s := range Settings() {
		if s.Reloadable && !s.FileOnly {
			_ = s.set(&out, now.values[s.Name]) // it was read before
			out.values[s.Name] = now.values[s.Name]
			out.sources[s.Name] = now.sources[s.Name]
		}
	}

	// Labels and paths from config.file can contain commas, so they cannot be parsed from their text.
	out.RuleFiles = now.RuleFiles
	out.ExternalLabels = now.ExternalLabels
	out.alerting = now.alerting
	out.ignored = now.ignored
	out.remoteWrite = now.remoteWrite

	out.AlertWebhook = now.AlertWebhook // with the secret from its file
	return &out
}

// NeedRestart returns the names of the settings that differ from now and take
// effect only when the process starts again.
func (c *Config) NeedRestart(now *Config) []string {
	var names []string
	for _, s := range Settings() {
		if !s.Reloadable && c.values[s.Name] != now.values[s.Name] {
			names = append(names, s.Name)
		}
	}
	return slices.Clip(names)
}
