package kube

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/json"
)

// These types are the supported part of the API monitoring.coreos.com/v1. A yaml tag is the name of the
// same option in Prometheus' configuration.

// decode decodes the spec of an object, and rejects the fields that out does not have.
func decode(spec []byte, out any) error {
	unknown, err := json.UnmarshalStrict(spec, out, json.DisallowUnknownFields)
	if err != nil {
		return fmt.Errorf("spec: %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	var paths []string
	for _, err := range unknown {
		paths = append(paths, "spec."+strings.Trim(strings.TrimPrefix(err.Error(), "unknown field "), `"`))
	}
	if len(paths) > 0 {
		return fmt.Errorf("%w: %s; remove it from the object", errUnsupported, strings.Join(paths, ", "))
	}
	return nil
}

type serviceMonitor struct {
	monitor
	Endpoints            []serviceEndpoint `json:"endpoints"`
	TargetLabels         []string          `json:"targetLabels"`
	ServiceDiscoveryRole string            `json:"serviceDiscoveryRole"`
}

type serviceEndpoint struct {
	endpoint
	BearerTokenFile string `json:"bearerTokenFile"`
}

type podMonitor struct {
	monitor
	Endpoints []podEndpoint `json:"podMetricsEndpoints"`
}

type podEndpoint struct {
	endpoint
	PortNumber int32 `json:"portNumber"`
}

// monitor has the common fields of ServiceMonitor and PodMonitor.
type monitor struct {
	jobOptions
	selection
	JobLabel        string   `json:"jobLabel"`
	PodTargetLabels []string `json:"podTargetLabels"`
	BodySizeLimit   string   `json:"bodySizeLimit"`
	// Both mechanisms select the same targets. Relabeling is always used, so that jobs share their watches.
	SelectorMechanism string `json:"selectorMechanism"`
	AttachMetadata    struct {
		Node bool `json:"node"`
	} `json:"attachMetadata"`
}

type selection struct {
	Selector          metav1.LabelSelector `json:"selector"`
	NamespaceSelector struct {
		Any        bool     `json:"any"`
		MatchNames []string `json:"matchNames"`
	} `json:"namespaceSelector"`
}

// jobOptions apply to all jobs of an object.
type jobOptions struct {
	SampleLimit                    uint64   `json:"sampleLimit" yaml:"sample_limit,omitempty"`
	TargetLimit                    uint64   `json:"targetLimit" yaml:"target_limit,omitempty"`
	LabelLimit                     uint64   `json:"labelLimit" yaml:"label_limit,omitempty"`
	LabelNameLengthLimit           uint64   `json:"labelNameLengthLimit" yaml:"label_name_length_limit,omitempty"`
	LabelValueLengthLimit          uint64   `json:"labelValueLengthLimit" yaml:"label_value_length_limit,omitempty"`
	KeepDroppedTargets             uint64   `json:"keepDroppedTargets" yaml:"keep_dropped_targets,omitempty"`
	ScrapeProtocols                []string `json:"scrapeProtocols" yaml:"scrape_protocols,omitempty"`
	FallbackScrapeProtocol         string   `json:"fallbackScrapeProtocol" yaml:"fallback_scrape_protocol,omitempty"`
	ScrapeNativeHistograms         *bool    `json:"scrapeNativeHistograms" yaml:"scrape_native_histograms,omitempty"`
	ScrapeClassicHistograms        *bool    `json:"scrapeClassicHistograms" yaml:"always_scrape_classic_histograms,omitempty"`
	ConvertClassicHistogramsToNHCB *bool    `json:"convertClassicHistogramsToNHCB" yaml:"convert_classic_histograms_to_nhcb,omitempty"`
	NativeHistogramBucketLimit     uint64   `json:"nativeHistogramBucketLimit" yaml:"native_histogram_bucket_limit,omitempty"`
	NativeHistogramMinBucketFactor quantity `json:"nativeHistogramMinBucketFactor" yaml:"native_histogram_min_bucket_factor,omitempty"`
}

// quantity is a Kubernetes quantity close to 1, such as 1.1, "1.1" or "1100m".
type quantity float64

// UnmarshalJSON implements json.Unmarshaler.
func (q *quantity) UnmarshalJSON(text []byte) error {
	number := strings.Replace(strings.Trim(string(text), `"`), "m", "e-3", 1)
	if json.UnmarshalCaseSensitivePreserveInts([]byte(number), (*float64)(q)) != nil {
		return fmt.Errorf("nativeHistogramMinBucketFactor %s is not a number", text)
	}
	return nil
}

// endpoint has the common fields of the endpoints of ServiceMonitor and PodMonitor.
type endpoint struct {
	endpointOptions
	credentials
	proxy
	Port          string              `json:"port"`
	TargetPort    *intstr.IntOrString `json:"targetPort"`
	FilterRunning *bool               `json:"filterRunning"`
	Relabelings   []relabeling        `json:"relabelings"`
}

// endpointOptions apply to one job.
type endpointOptions struct {
	requestOptions           `yaml:",inline"`
	Path                     string              `json:"path" yaml:"metrics_path,omitempty"`
	Scheme                   lowercase           `json:"scheme" yaml:"scheme,omitempty"`
	Params                   map[string][]string `json:"params" yaml:"params,omitempty"`
	HonorLabels              bool                `json:"honorLabels" yaml:"honor_labels,omitempty"`
	HonorTimestamps          *bool               `json:"honorTimestamps" yaml:"honor_timestamps,omitempty"`
	TrackTimestampsStaleness bool                `json:"trackTimestampsStaleness" yaml:"track_timestamps_staleness,omitempty"`
}

// requestOptions are the endpointOptions that a Probe also has.
type requestOptions struct {
	Interval          string       `json:"interval" yaml:"scrape_interval,omitempty"`
	ScrapeTimeout     string       `json:"scrapeTimeout" yaml:"scrape_timeout,omitempty"`
	FollowRedirects   *bool        `json:"followRedirects" yaml:"follow_redirects,omitempty"`
	EnableHTTP2       *bool        `json:"enableHttp2" yaml:"enable_http2,omitempty"`
	MetricRelabelings []relabeling `json:"metricRelabelings" yaml:"metric_relabel_configs,omitempty"`
}

type relabeling struct {
	Action       lowercase `json:"action" yaml:"action,omitempty"`
	SourceLabels []string  `json:"sourceLabels" yaml:"source_labels,omitempty"`
	Separator    *string   `json:"separator" yaml:"separator,omitempty"`
	Regex        string    `json:"regex" yaml:"regex,omitempty"`
	Modulus      uint64    `json:"modulus" yaml:"modulus,omitempty"`
	TargetLabel  string    `json:"targetLabel" yaml:"target_label,omitempty"`
	Replacement  *string   `json:"replacement" yaml:"replacement,omitempty"`
}

// lowercase is a value that the operator also accepts with capital letters.
type lowercase string

// MarshalYAML implements yaml.Marshaler.
func (s lowercase) MarshalYAML() (any, error) { return strings.ToLower(string(s)), nil }

type credentials struct {
	BearerTokenSecret keyRef     `json:"bearerTokenSecret"`
	TLSConfig         *tlsConfig `json:"tlsConfig"`
	OAuth2            *oauth2    `json:"oauth2"`
	Authorization     *struct {
		Type        string `json:"type"`
		Credentials keyRef `json:"credentials"`
	} `json:"authorization"`
	BasicAuth *struct {
		Username keyRef `json:"username"`
		Password keyRef `json:"password"`
	} `json:"basicAuth"`
}

type oauth2 struct {
	proxy
	ClientID       valueRef          `json:"clientId"`
	ClientSecret   keyRef            `json:"clientSecret"`
	TokenURL       string            `json:"tokenUrl"`
	Scopes         []string          `json:"scopes"`
	EndpointParams map[string]string `json:"endpointParams"`
	TLSConfig      *tlsConfig        `json:"tlsConfig"`
}

type tlsConfig struct {
	CA                 valueRef `json:"ca"`
	Cert               valueRef `json:"cert"`
	KeySecret          keyRef   `json:"keySecret"`
	CAFile             string   `json:"caFile"`
	CertFile           string   `json:"certFile"`
	KeyFile            string   `json:"keyFile"`
	ServerName         string   `json:"serverName"`
	InsecureSkipVerify bool     `json:"insecureSkipVerify"`
	MinVersion         string   `json:"minVersion"`
	MaxVersion         string   `json:"maxVersion"`
}

type proxy struct {
	ProxyURL             string              `json:"proxyUrl"`
	NoProxy              string              `json:"noProxy"`
	ProxyConnectHeader   map[string][]keyRef `json:"proxyConnectHeader"`
	ProxyFromEnvironment bool                `json:"proxyFromEnvironment"`
}

// keyRef selects a key of a Secret or a ConfigMap. It is not set if Name is empty.
type keyRef struct {
	Name     string `json:"name"`
	Key      string `json:"key"`
	Optional bool   `json:"optional"`
}

type valueRef struct {
	Secret    keyRef `json:"secret"`
	ConfigMap keyRef `json:"configMap"`
}

type probe struct {
	jobOptions
	requestOptions
	credentials
	JobName string `json:"jobName"`
	Module  string `json:"module"`
	Params  []struct {
		Name   string   `json:"name"`
		Values []string `json:"values"`
	} `json:"params"`
	Prober struct {
		proxy
		URL    string    `json:"url"`
		Scheme lowercase `json:"scheme"`
		Path   string    `json:"path"`
	} `json:"prober"`
	Targets struct {
		StaticConfig *struct {
			Static      []string          `json:"static"`
			Labels      map[string]string `json:"labels"`
			Relabelings []relabeling      `json:"relabelingConfigs"`
		} `json:"staticConfig"`
		Ingress *struct {
			selection
			Relabelings []relabeling `json:"relabelingConfigs"`
		} `json:"ingress"`
	} `json:"targets"`
}

type prometheusRule struct {
	Groups []struct {
		Name                    string            `json:"name" yaml:"name"`
		Interval                string            `json:"interval" yaml:"interval,omitempty"`
		QueryOffset             string            `json:"query_offset" yaml:"query_offset,omitempty"`
		Limit                   int               `json:"limit" yaml:"limit,omitempty"`
		Labels                  map[string]string `json:"labels" yaml:"labels,omitempty"`
		PartialResponseStrategy string            `json:"partial_response_strategy" yaml:"-"`
		Rules                   []struct {
			Record        string            `json:"record" yaml:"record,omitempty"`
			Alert         string            `json:"alert" yaml:"alert,omitempty"`
			Expr          any               `json:"expr" yaml:"expr,omitempty"` // a string or an integer
			For           string            `json:"for" yaml:"for,omitempty"`
			KeepFiringFor string            `json:"keep_firing_for" yaml:"keep_firing_for,omitempty"`
			Labels        map[string]string `json:"labels" yaml:"labels,omitempty"`
			Annotations   map[string]string `json:"annotations" yaml:"annotations,omitempty"`
		} `json:"rules" yaml:"rules"`
	} `json:"groups" yaml:"groups"`
}
