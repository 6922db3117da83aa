package kube

import (
	"cmp"
	"fmt"

	"github.com/alecthomas/units"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	promconfig "github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/model/relabel"
)

// job describes a scrape job. It is immutable, can be compared with reflect.DeepEqual, and can contain credentials.
type job struct {
	Name string
	jobOptions
	endpointOptions
	BodySizeLimit string
	Discovery     discovery.Configs
	Relabelings   []relabeling
	Client        commonconfig.HTTPClientConfig

	// Only a ScrapeConfig has these options. The schemes are the operator's names in lower case.
	EnableCompression            *bool
	NameValidation, NameEscaping string

	// These explain why the job has no targets.
	GeneratedRules int    // number of Relabelings that precede the object's own
	Requirement    string // what a built-in job scrapes, such as "node with an address"
}

// ScrapeConfigs returns the jobs of the object as Prometheus would decode them from a file. Each call returns new
// values, to which the caller must apply the global defaults with Validate.
func (o Object) ScrapeConfigs() (configs []*promconfig.ScrapeConfig, _ error) {
	for _, j := range o.jobs {
		c, err := j.scrapeConfig()
		if err != nil {
			return nil, err
		}
		configs = append(configs, c)
	}
	return configs, nil
}

func (j *job) scrapeConfig() (_ *promconfig.ScrapeConfig, err error) {
	c := promconfig.DefaultScrapeConfig
	c.JobName = j.Name
	for _, sd := range j.Discovery {
		c.ServiceDiscoveryConfigs = append(c.ServiceDiscoveryConfigs, cloneDiscovery(sd))
	}
	c.EnableCompression = valueOr(j.EnableCompression, c.EnableCompression)
	c.MetricNameEscapingScheme = j.NameEscaping // Validate checks it.
	if j.NameEscaping == "allowutf8" {
		c.MetricNameEscapingScheme = model.AllowUTF8
	}
	c.MetricsPath = cmp.Or(j.Path, c.MetricsPath)
	c.Scheme = cmp.Or(j.Scheme.lower(), c.Scheme)
	c.HonorLabels = j.HonorLabels
	c.HonorTimestamps = valueOr(j.HonorTimestamps, c.HonorTimestamps)
	c.TrackTimestampsStaleness = j.TrackTimestampsStaleness
	if len(j.Params) > 0 {
		c.Params = j.Params
	}
	j.jobOptions.applyTo(&c)

	if err := c.MetricNameValidationScheme.Set(j.NameValidation); err != nil {
		return nil, fmt.Errorf("nameValidationScheme: %w", err)
	}
	if c.ScrapeInterval, err = parseOptional(j.Interval, model.ParseDuration); err != nil {
		return nil, fmt.Errorf("interval: %w", err)
	}
	if c.ScrapeTimeout, err = parseOptional(j.ScrapeTimeout, model.ParseDuration); err != nil {
		return nil, fmt.Errorf("scrapeTimeout: %w", err)
	}
	if c.BodySizeLimit, err = parseOptional(j.BodySizeLimit, units.ParseBase2Bytes); err != nil {
		return nil, fmt.Errorf("bodySizeLimit: %w", err)
	}
	if c.RelabelConfigs, err = relabelConfigs(j.Relabelings); err != nil {
		return nil, fmt.Errorf("relabeling of targets: %w", err)
	}
	if c.MetricRelabelConfigs, err = relabelConfigs(j.MetricRelabelings); err != nil {
		return nil, fmt.Errorf("metricRelabelings: %w", err)
	}
	if c.HTTPClientConfig, err = validClient(j.Client, j.FollowRedirects, j.EnableHTTP2); err != nil {
		return nil, err
	}
	return &c, nil
}

func (o *jobOptions) applyTo(c *promconfig.ScrapeConfig) {
	c.SampleLimit = uint(o.SampleLimit)
	c.TargetLimit = uint(o.TargetLimit)
	c.LabelLimit = uint(o.LabelLimit)
	c.LabelNameLengthLimit = uint(o.LabelNameLengthLimit)
	c.LabelValueLengthLimit = uint(o.LabelValueLengthLimit)
	c.KeepDroppedTargets = uint(o.KeepDroppedTargets)
	for _, protocol := range o.ScrapeProtocols {
		c.ScrapeProtocols = append(c.ScrapeProtocols, promconfig.ScrapeProtocol(protocol))
	}
	c.ScrapeFallbackProtocol = promconfig.ScrapeProtocol(o.FallbackScrapeProtocol)
	c.ScrapeNativeHistograms = o.ScrapeNativeHistograms
	c.AlwaysScrapeClassicHistograms = o.ScrapeClassicHistograms
	c.ConvertClassicHistogramsToNHCB = o.ConvertClassicHistogramsToNHCB
	c.NativeHistogramBucketLimit = uint(o.NativeHistogramBucketLimit)
	c.NativeHistogramMinBucketFactor = float64(o.NativeHistogramMinBucketFactor)
}

// cloneClient copies the parts of the settings of an HTTP client that Prometheus modifies.
func cloneClient(c commonconfig.HTTPClientConfig) commonconfig.HTTPClientConfig {
	if c.Authorization != nil {
		c.Authorization = new(*c.Authorization)
	}
	if c.OAuth2 != nil {
		c.OAuth2 = new(*c.OAuth2)
	}
	return c
}

// validClient returns a complete and validated copy of the settings of an HTTP client.
func validClient(c commonconfig.HTTPClientConfig, followRedirects, enableHTTP2 *bool) (commonconfig.HTTPClientConfig, error) {
	c = cloneClient(c)
	c.FollowRedirects = valueOr(followRedirects, commonconfig.DefaultHTTPClientConfig.FollowRedirects)
	c.EnableHTTP2 = valueOr(enableHTTP2, commonconfig.DefaultHTTPClientConfig.EnableHTTP2)
	if err := c.TLSConfig.Validate(); err != nil {
		return c, err
	}
	if c.OAuth2 != nil {
		if err := cmp.Or(c.OAuth2.TLSConfig.Validate(), c.OAuth2.Validate()); err != nil {
			return c, fmt.Errorf("oauth2: %w", err)
		}
	}
	err := c.Validate() // It also converts a bearer token to an authorization.
	return c, err
}

func relabelConfigs(rules []relabeling) (configs []*relabel.Config, _ error) {
	for _, r := range rules {
		c, err := r.config()
		if err != nil {
			return nil, err
		}
		configs = append(configs, c)
	}
	return configs, nil
}

func (r *relabeling) config() (_ *relabel.Config, err error) {
	c := relabel.DefaultRelabelConfig
	c.Action = cmp.Or(relabel.Action(r.Action.lower()), c.Action)
	c.Separator = valueOr(r.Separator, c.Separator)
	c.Modulus = r.Modulus
	c.TargetLabel = r.TargetLabel
	c.Replacement = valueOr(r.Replacement, c.Replacement)
	switch c.Action {
	case relabel.Replace, relabel.Keep, relabel.Drop, relabel.KeepEqual, relabel.DropEqual, relabel.HashMod,
		relabel.LabelMap, relabel.LabelDrop, relabel.LabelKeep, relabel.Lowercase, relabel.Uppercase:
	default: // Validate accepts it, and relabeling would then panic.
		return nil, fmt.Errorf("unknown relabel action %q", c.Action)
	}
	for _, name := range r.SourceLabels {
		if err := checkLabelName(name); err != nil {
			return nil, err
		}
		c.SourceLabels = append(c.SourceLabels, model.LabelName(name))
	}
	if r.Regex != "" {
		if c.Regex, err = relabel.NewRegexp(r.Regex); err != nil {
			return nil, err
		}
	}
	return &c, nil
}

func checkLabelName(name string) error {
	if !model.UTF8Validation.IsValidLabelName(name) {
		return fmt.Errorf("%q is not a valid label name", name)
	}
	return nil
}

// parseOptional returns the zero value for an empty field.
func parseOptional[T any](text string, parse func(string) (T, error)) (value T, _ error) {
	if text == "" {
		return value, nil
	}
	return parse(text)
}

func valueOr[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}
