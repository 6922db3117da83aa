package kube

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/json"
)

// These types are the supported part of the API monitoring.coreos.com/v1.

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
	if i := slices.IndexFunc(paths, func(path string) bool { return strings.HasSuffix(path, "SDConfigs") }); i >= 0 {
		return fmt.Errorf("%w: %s; use static targets or DNS, HTTP, Kubernetes, Consul or Docker discovery, or scrape these targets with an agent "+
			"that sends remote write", errUnsupported, paths[i])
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
	SampleLimit                    uint64   `json:"sampleLimit"`
	TargetLimit                    uint64   `json:"targetLimit"`
	LabelLimit                     uint64   `json:"labelLimit"`
	LabelNameLengthLimit           uint64   `json:"labelNameLengthLimit"`
	LabelValueLengthLimit          uint64   `json:"labelValueLengthLimit"`
	KeepDroppedTargets             uint64   `json:"keepDroppedTargets"`
	ScrapeProtocols                []string `json:"scrapeProtocols"`
	FallbackScrapeProtocol         string   `json:"fallbackScrapeProtocol"`
	ScrapeNativeHistograms         *bool    `json:"scrapeNativeHistograms"`
	ScrapeClassicHistograms        *bool    `json:"scrapeClassicHistograms"`
	ConvertClassicHistogramsToNHCB *bool    `json:"convertClassicHistogramsToNHCB"`
	NativeHistogramBucketLimit     uint64   `json:"nativeHistogramBucketLimit"`
	NativeHistogramMinBucketFactor quantity `json:"nativeHistogramMinBucketFactor"`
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
	requestOptions
	Path                     string              `json:"path"`
	Scheme                   lowercase           `json:"scheme"`
	Params                   map[string][]string `json:"params"`
	HonorLabels              bool                `json:"honorLabels"`
	HonorTimestamps          *bool               `json:"honorTimestamps"`
	TrackTimestampsStaleness bool                `json:"trackTimestampsStaleness"`
}

// requestOptions are the endpointOptions that a Probe also has.
type requestOptions struct {
	Interval          string       `json:"interval"`
	ScrapeTimeout     string       `json:"scrapeTimeout"`
	FollowRedirects   *bool        `json:"followRedirects"`
	EnableHTTP2       *bool        `json:"enableHttp2"`
	MetricRelabelings []relabeling `json:"metricRelabelings"`
}

type relabeling struct {
	Action       lowercase `json:"action"`
	SourceLabels []string  `json:"sourceLabels"`
	Separator    *string   `json:"separator"`
	Regex        string    `json:"regex"`
	Modulus      uint64    `json:"modulus"`
	TargetLabel  string    `json:"targetLabel"`
	Replacement  *string   `json:"replacement"`
}

// lowercase is a value that the operator also accepts with capital letters.
type lowercase string

func (s lowercase) lower() string { return strings.ToLower(string(s)) }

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

// prometheusRule has yaml tags with the keys of a rule file.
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
