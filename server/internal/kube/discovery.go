package kube

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/dns"
	"github.com/prometheus/prometheus/discovery/http"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/moby"
	"k8s.io/apimachinery/pkg/fields"
)

// minRefreshInterval keeps an object from occupying a CPU with discovery. Prometheus also panics if the interval is 0.
const minRefreshInterval = model.Duration(time.Second)

// refresh is the common field of the discovery mechanisms that poll.
type refresh struct {
	RefreshInterval string `json:"refreshInterval"`
}

// applyTo replaces the default interval if the field is set.
func (r refresh) applyTo(interval *model.Duration) (err error) {
	if r.RefreshInterval == "" {
		return nil
	}
	if *interval, err = model.ParseDuration(r.RefreshInterval); err != nil {
		return fmt.Errorf("refreshInterval: %w", err)
	}
	if *interval < minRefreshInterval {
		return fmt.Errorf("refreshInterval is %s, and the minimum is %s", r.RefreshInterval, minRefreshInterval)
	}
	return nil
}

// yamlDecoded is a pointer to a type that Prometheus validates only while it decodes YAML.
type yamlDecoded[T any] interface {
	*T
	UnmarshalYAML(func(any) error) error
}

// validate runs the checks of a type's YAML decoder on a value. The decoder first resets the value to its defaults.
func validate[T any, P yamlDecoded[T]](value P) error {
	original := *value
	return value.UnmarshalYAML(func(any) error {
		*value = original
		return nil
	})
}

// discoveryClient returns the HTTP client settings for a discovery server that the object has chosen. Prometheus does not
// limit the size of that server's responses, so a confined object could exhaust the memory with them.
func (t *translator) discoveryClient(o *clientOptions) (commonconfig.HTTPClientConfig, error) {
	if t.enforcedLabel != "" {
		return commonconfig.HTTPClientConfig{}, fmt.Errorf("%w: an object that kubernetes-enforced-namespace-label confines cannot use its own discovery server; "+
			"use static targets, DNS or this Kubernetes cluster, or move the object to a trusted namespace", errUnsupported)
	}
	return validClient(t.client(&o.credentials, &o.proxy), o.FollowRedirects, o.EnableHTTP2)
}

// checkHTTPURL rejects an address for which a client library would open a Unix socket or ignore the TLS settings.
func checkHTTPURL(field, address string) error {
	if !strings.HasPrefix(address, "http://") && !strings.HasPrefix(address, "https://") {
		return fmt.Errorf("%w: %s must start with http:// or https://, because an object cannot use a Unix socket", errForbidden, field)
	}
	return nil
}

// cloneDiscovery copies the part of a discovery configuration that Prometheus modifies, which is the OAuth 2.0 client.
func cloneDiscovery(c discovery.Config) discovery.Config {
	switch c := c.(type) {
	case *http.SDConfig:
		out := *c
		out.HTTPClientConfig = cloneClient(c.HTTPClientConfig)
		return &out
	case *kubernetes.SDConfig:
		out := *c
		out.HTTPClientConfig = cloneClient(c.HTTPClientConfig)
		return &out
	case *consul.SDConfig:
		out := *c
		out.HTTPClientConfig = cloneClient(c.HTTPClientConfig)
		return &out
	case *moby.DockerSDConfig:
		out := *c
		out.HTTPClientConfig = cloneClient(c.HTTPClientConfig)
		return &out
	case *moby.DockerSwarmSDConfig:
		out := *c
		out.HTTPClientConfig = cloneClient(c.HTTPClientConfig)
		return &out
	}
	return c
}

type dnsSD struct {
	refresh
	Names []string `json:"names"`
	Type  string   `json:"type"`
	Port  uint16   `json:"port"`
}

func (*translator) dnsSD(sd *dnsSD) (discovery.Config, error) {
	c := dns.DefaultSDConfig
	c.Names = sd.Names
	c.Type = cmp.Or(sd.Type, c.Type)
	c.Port = int(sd.Port)
	if err := sd.applyTo(&c.RefreshInterval); err != nil {
		return nil, err
	}
	return &c, validate(&c)
}

type httpSD struct {
	refresh
	clientOptions
	URL string `json:"url"`
}

func (t *translator) httpSD(sd *httpSD) (_ discovery.Config, err error) {
	c := http.DefaultSDConfig
	c.URL = sd.URL
	if c.HTTPClientConfig, err = t.discoveryClient(&sd.clientOptions); err != nil {
		return nil, err
	}
	if err := sd.applyTo(&c.RefreshInterval); err != nil {
		return nil, err
	}
	return &c, withoutURL(validate(&c))
}

type kubernetesSD struct {
	clientOptions
	APIServer  string    `json:"apiServer"`
	Role       lowercase `json:"role"`
	Namespaces struct {
		Own   bool     `json:"ownNamespace"` // that of the server's pod, not that of the object
		Names []string `json:"names"`
	} `json:"namespaces"`
	AttachMetadata struct {
		Node bool `json:"node"`
	} `json:"attachMetadata"`
	Selectors []struct {
		Role  lowercase `json:"role"`
		Label string    `json:"label"`
		Field string    `json:"field"`
	} `json:"selectors"`
}

func (t *translator) kubernetesSD(sd *kubernetesSD) (_ discovery.Config, err error) {
	role := kubernetes.Role(sd.Role.lower())
	if err := validate(&role); err != nil {
		return nil, err
	}
	if role == kubernetes.RoleNode && t.enforcedLabel != "" {
		return nil, fmt.Errorf("%w: an object that kubernetes-enforced-namespace-label confines cannot discover nodes; move it to a trusted namespace", errUnsupported)
	}
	t.checkNamespaces("kubernetesSDConfigs.namespaces.names", sd.Namespaces.Names)
	c := t.kubernetesConfig(role, t.confineNamespaces(sd.Namespaces.Names), sd.AttachMetadata.Node)
	c.NamespaceDiscovery.IncludeOwnNamespace = sd.Namespaces.Own && t.enforcedLabel == ""
	for _, s := range sd.Selectors {
		if err := checkFieldSelector(kubernetes.Role(s.Role.lower()), s.Field); err != nil {
			return nil, err
		}
		c.Selectors = append(c.Selectors, kubernetes.SelectorConfig{Role: kubernetes.Role(s.Role.lower()), Label: s.Label, Field: s.Field})
	}
	if sd.APIServer == "" { // validate rejects any setting other than the defaults
		c.HTTPClientConfig, err = validClient(t.client(&sd.credentials, &sd.proxy), sd.FollowRedirects, sd.EnableHTTP2)
	} else {
		c.KubeConfig = "" // the server's credentials must not be sent there
		if c.APIServer.URL, err = url.Parse(sd.APIServer); err != nil {
			return nil, fmt.Errorf("apiServer: %w", withoutURL(err))
		}
		c.HTTPClientConfig, err = t.discoveryClient(&sd.clientOptions)
	}
	if err != nil {
		return nil, err
	}
	return c, validate(c)
}

// checkFieldSelector rejects a field that the API server cannot select by, because discovery would never synchronize.
func checkFieldSelector(role kubernetes.Role, text string) error {
	selector, err := fields.ParseSelector(text)
	if err != nil {
		return fmt.Errorf("selectors.field: %w", err)
	}
	supported := []string{"metadata.name", "metadata.namespace"}
	switch role {
	case kubernetes.RolePod:
		supported = append(supported, "spec.hostNetwork", "spec.nodeName", "spec.restartPolicy", "spec.schedulerName", "spec.serviceAccountName",
			"status.nominatedNodeName", "status.phase", "status.podIP")
	case kubernetes.RoleService:
		supported = append(supported, "spec.clusterIP", "spec.type")
	case kubernetes.RoleNode:
		supported = []string{"metadata.name", "spec.unschedulable"}
	default:
	}
	for _, r := range selector.Requirements() {
		if !slices.Contains(supported, r.Field) {
			return fmt.Errorf("selectors.field: the role %s cannot be selected by %q; use one of %s", role, r.Field, strings.Join(supported, ", "))
		}
	}
	return nil
}

type consulSD struct {
	refresh
	clientOptions
	Server       string            `json:"server"`
	PathPrefix   string            `json:"pathPrefix"`
	Scheme       lowercase         `json:"scheme"`
	Token        keyRef            `json:"tokenRef"`
	Datacenter   string            `json:"datacenter"`
	Namespace    string            `json:"namespace"`
	Partition    string            `json:"partition"`
	Services     []string          `json:"services"`
	Tags         []string          `json:"tags"`
	TagSeparator string            `json:"tagSeparator"`
	NodeMeta     map[string]string `json:"nodeMeta"`
	Filter       string            `json:"filter"`
	HealthFilter string            `json:"healthFilter"`
	AllowStale   *bool             `json:"allowStale"`
}

func (t *translator) consulSD(sd *consulSD) (_ discovery.Config, err error) {
	if strings.Contains(sd.Server, "://") {
		if err := checkHTTPURL("server", sd.Server); err != nil {
			return nil, err
		}
	}
	c := consul.DefaultSDConfig
	c.Server = sd.Server
	c.PathPrefix = sd.PathPrefix
	c.Scheme = cmp.Or(sd.Scheme.lower(), c.Scheme)
	c.Token = t.secret(sd.Token)
	c.Datacenter = sd.Datacenter
	c.Namespace = sd.Namespace
	c.Partition = sd.Partition
	c.Services = sd.Services
	c.ServiceTags = sd.Tags
	c.TagSeparator = cmp.Or(sd.TagSeparator, c.TagSeparator)
	c.NodeMeta = sd.NodeMeta
	c.Filter = sd.Filter
	c.HealthFilter = sd.HealthFilter
	c.AllowStale = valueOr(sd.AllowStale, c.AllowStale)
	if c.Token == "" && os.Getenv("CONSUL_HTTP_TOKEN")+os.Getenv("CONSUL_HTTP_TOKEN_FILE") != "" {
		return nil, errors.New("tokenRef is required, because the Consul client would otherwise send the token from the server's environment")
	}
	if c.HTTPClientConfig, err = t.discoveryClient(&sd.clientOptions); err != nil {
		return nil, err
	}
	if err := sd.applyTo(&c.RefreshInterval); err != nil {
		return nil, err
	}
	return &c, validate(&c)
}

// dockerDaemon has the common fields of Docker and Docker Swarm discovery.
type dockerDaemon struct {
	refresh
	clientOptions
	Host    string  `json:"host"`
	Port    *uint16 `json:"port"`
	Filters []struct {
		Name   string   `json:"name"`
		Values []string `json:"values"`
	} `json:"filters"`
}

func (d *dockerDaemon) filters() (filters []moby.Filter) {
	for _, f := range d.Filters {
		filters = append(filters, moby.Filter{Name: f.Name, Values: f.Values})
	}
	return filters
}

type dockerSD struct {
	dockerDaemon
	HostNetworkingHost string `json:"hostNetworkingHost"`
	MatchFirstNetwork  *bool  `json:"matchFirstNetwork"`
}

func (t *translator) dockerSD(sd *dockerSD) (_ discovery.Config, err error) {
	if err := checkHTTPURL("host", sd.Host); err != nil {
		return nil, err
	}
	c := moby.DefaultDockerSDConfig
	c.Host = sd.Host
	c.Port = int(valueOr(sd.Port, uint16(c.Port)))
	c.Filters = sd.filters()
	c.HostNetworkingHost = cmp.Or(sd.HostNetworkingHost, c.HostNetworkingHost)
	c.MatchFirstNetwork = valueOr(sd.MatchFirstNetwork, c.MatchFirstNetwork)
	if c.HTTPClientConfig, err = t.discoveryClient(&sd.clientOptions); err != nil {
		return nil, err
	}
	if err := sd.applyTo(&c.RefreshInterval); err != nil {
		return nil, err
	}
	return &c, withoutURL(validate(&c))
}

type dockerSwarmSD struct {
	dockerDaemon
	Role lowercase `json:"role"`
}

func (t *translator) dockerSwarmSD(sd *dockerSwarmSD) (_ discovery.Config, err error) {
	if err := checkHTTPURL("host", sd.Host); err != nil {
		return nil, err
	}
	c := moby.DefaultDockerSwarmSDConfig
	c.Host = sd.Host
	c.Role = sd.Role.lower()
	c.Port = int(valueOr(sd.Port, uint16(c.Port)))
	c.Filters = sd.filters()
	if c.HTTPClientConfig, err = t.discoveryClient(&sd.clientOptions); err != nil {
		return nil, err
	}
	if err := sd.applyTo(&c.RefreshInterval); err != nil {
		return nil, err
	}
	return &c, withoutURL(validate(&c))
}
