package kube

import (
	"strconv"

	"github.com/prometheus/prometheus/discovery"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// scrapeConfigObject is the supported part of the spec of a ScrapeConfig, in monitoring.coreos.com/v1alpha1.
type scrapeConfigObject struct {
	jobOptions
	clientOptions
	JobName                  string              `json:"jobName"`
	MetricsPath              string              `json:"metricsPath"`
	Scheme                   lowercase           `json:"scheme"`
	Params                   map[string][]string `json:"params"`
	ScrapeInterval           string              `json:"scrapeInterval"`
	ScrapeTimeout            string              `json:"scrapeTimeout"`
	HonorLabels              bool                `json:"honorLabels"`
	HonorTimestamps          *bool               `json:"honorTimestamps"`
	TrackTimestampsStaleness bool                `json:"trackTimestampsStaleness"`
	EnableCompression        *bool               `json:"enableCompression"`
	BodySizeLimit            string              `json:"bodySizeLimit"`
	NameValidationScheme     lowercase           `json:"nameValidationScheme"`
	NameEscapingScheme       lowercase           `json:"nameEscapingScheme"`
	Relabelings              []relabeling        `json:"relabelings"`
	MetricRelabelings        []relabeling        `json:"metricRelabelings"`

	Static []struct {
		Targets []string          `json:"targets"`
		Labels  map[string]string `json:"labels"`
	} `json:"staticConfigs"`
	File        []any           `json:"fileSDConfigs"` // declared only to report why it is rejected
	DNS         []dnsSD         `json:"dnsSDConfigs"`
	HTTP        []httpSD        `json:"httpSDConfigs"`
	Kubernetes  []kubernetesSD  `json:"kubernetesSDConfigs"`
	Consul      []consulSD      `json:"consulSDConfigs"`
	Docker      []dockerSD      `json:"dockerSDConfigs"`
	DockerSwarm []dockerSwarmSD `json:"dockerSwarmSDConfigs"`
}

// clientOptions configure the HTTP client of a ScrapeConfig, or of one of its discovery mechanisms.
type clientOptions struct {
	credentials
	proxy
	FollowRedirects *bool `json:"followRedirects"`
	EnableHTTP2     *bool `json:"enableHTTP2"` // monitors spell it enableHttp2
}

func (t *translator) scrapeConfigObject(s *scrapeConfigObject) []job {
	rules := t.selectTargets("", &metav1.LabelSelector{})
	if s.JobName != "" {
		rules = append(rules, setLabel("job", s.JobName))
	}
	j := job{
		Name:       t.String(),
		jobOptions: s.jobOptions,
		endpointOptions: endpointOptions{
			requestOptions: requestOptions{
				Interval:          s.ScrapeInterval,
				ScrapeTimeout:     s.ScrapeTimeout,
				FollowRedirects:   s.FollowRedirects,
				EnableHTTP2:       s.EnableHTTP2,
				MetricRelabelings: s.MetricRelabelings,
			},
			Path:                     s.MetricsPath,
			Scheme:                   s.Scheme,
			Params:                   s.Params,
			HonorLabels:              s.HonorLabels,
			HonorTimestamps:          s.HonorTimestamps,
			TrackTimestampsStaleness: s.TrackTimestampsStaleness,
		},
		BodySizeLimit:     s.BodySizeLimit,
		EnableCompression: s.EnableCompression,
		NameValidation:    s.NameValidationScheme.lower(),
		NameEscaping:      s.NameEscapingScheme.lower(),
		Discovery:         t.discoveryOf(s),
		Client:            t.client(&s.credentials, &s.proxy),
	}
	j.setRelabelings(rules, s.Relabelings)
	return []job{j}
}

// discoveryOf returns all discovery configurations of a ScrapeConfig.
func (t *translator) discoveryOf(s *scrapeConfigObject) (configs discovery.Configs) {
	if len(s.File) > 0 {
		t.failf("%w: fileSDConfigs would read the server's files; use staticConfigs, or move the job to the scrape configuration", errForbidden)
	}
	var static discovery.StaticConfig
	for i, c := range s.Static {
		static = append(static, t.targetGroup("staticConfigs.labels", strconv.Itoa(i), c.Targets, c.Labels))
	}
	if len(static) > 0 {
		configs = append(configs, static)
	}
	configs = append(configs, translateEach(t, "dnsSDConfigs", s.DNS, t.dnsSD)...)
	configs = append(configs, translateEach(t, "httpSDConfigs", s.HTTP, t.httpSD)...)
	configs = append(configs, translateEach(t, "kubernetesSDConfigs", s.Kubernetes, t.kubernetesSD)...)
	configs = append(configs, translateEach(t, "consulSDConfigs", s.Consul, t.consulSD)...)
	configs = append(configs, translateEach(t, "dockerSDConfigs", s.Docker, t.dockerSD)...)
	return append(configs, translateEach(t, "dockerSwarmSDConfigs", s.DockerSwarm, t.dockerSwarmSD)...)
}

// translateEach translates the discovery configurations in a field, and adds their position to an error.
func translateEach[SD any](t *translator, field string, list []SD, convert func(*SD) (discovery.Config, error)) (configs discovery.Configs) {
	for i := range list {
		c, err := convert(&list[i])
		if err != nil {
			t.failf("%s[%d]: %w", field, i, err)
			return nil
		}
		configs = append(configs, c)
	}
	return configs
}
