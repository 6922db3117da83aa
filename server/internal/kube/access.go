package kube

import (
	"maps"
	"net/url"
	"slices"

	commonconfig "github.com/prometheus/common/config"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/strandline-db/strandline/server/internal/redact"
)

// The files that Kubernetes mounts for the service account of a pod.
const (
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount/"
	tokenFile         = serviceAccountDir + "token"
	caFile            = serviceAccountDir + "ca.crt"
)

// The tokens for targets that are not verified, and could therefore pass a token on. Each belongs to a separate service
// account. The paths are fixed, so that the Helm chart needs no setting that an older server would reject.
const (
	kubeletTokenFile = "/var/run/secrets/strandline/kubelet/token" // can only read the metrics of kubelets
	metricsTokenFile = "/var/run/secrets/strandline/metrics/token" // can only read the URLs /metrics and /metrics/slis
)

// monitorTokenFile returns the token that a ServiceMonitor sends when it specifies the server's own. The server's token
// is never sent, even with TLS verification, because the object chooses the CA and can change the scheme by relabeling.
func monitorTokenFile(services *metav1.LabelSelector) string {
	selector, err := metav1.LabelSelectorAsSelector(services)
	if err != nil { // selectTargets reports it
		return metricsTokenFile
	}

	// The Prometheus operator sets both labels on the Service of the kubelets.
	for _, label := range []string{"k8s-app", "app.kubernetes.io/name"} {
		if value, _ := selector.RequiresExactMatch(label); value == "kubelet" {
			return kubeletTokenFile
		}
	}
	return metricsTokenFile
}

// file returns the path in a field. It fails unless the path is the allowed one and the object is trusted.
func (t *translator) file(field, path, allowed string) string {
	switch {
	case path == "":
	case path != allowed:
		t.failf("%w: %s %q is not a file of the service account that this field may use; refer to a Secret instead", errForbidden, field, path)
	case !t.trusted:
		t.failf("%w: %s requires that kubernetes-trusted-namespaces includes %q; add the namespace (kubernetes.trustedNamespaces in the Helm chart), or refer to a Secret instead", errForbidden, field, t.Namespace)
	}
	return path
}

// lookup returns a value from a Secret or a ConfigMap in the namespace of the object.
func (t *translator) lookup(kind string, ref keyRef) string {
	if ref.Name == "" || t.err != nil {
		return ""
	}
	if len(validation.IsDNS1123Subdomain(ref.Name)) > 0 {
		t.failf("%w: %q is not a valid name of a %s", errReference, ref.Name, kind)
		return ""
	}
	data, err := t.read(ID{kind, t.Namespace, ref.Name})
	value, ok := data[ref.Key]
	switch {
	case ok, ref.Optional && (err == nil || apierrors.IsNotFound(err)):
	case apierrors.IsForbidden(err):
		t.failf("%w: cannot read %s %s/%s; grant the server's service account the verb get in that namespace (kubernetes.secretNamespaces in the Helm chart): %v",
			errReference, kind, t.Namespace, ref.Name, err)
	case err != nil:
		t.failf("%w: cannot read %s %s/%s: %v", errReference, kind, t.Namespace, ref.Name, err)
	default:
		t.failf("%w: %s %s/%s has no key %q", errReference, kind, t.Namespace, ref.Name, ref.Key)
	}
	return value
}

func (t *translator) secret(ref keyRef) commonconfig.Secret {
	return commonconfig.Secret(t.lookup(kindSecret, ref))
}

func (t *translator) value(field string, ref valueRef) string {
	if ref.Secret.Name != "" && ref.ConfigMap.Name != "" {
		t.failf("%s cannot refer to both a Secret and a ConfigMap", field)
	}
	return t.lookup(kindSecret, ref.Secret) + t.lookup(kindConfigMap, ref.ConfigMap)
}

// client returns the credentials, TLS and proxy settings of a job. validClient rejects the ones that conflict.
func (t *translator) client(c *credentials, p *proxy) commonconfig.HTTPClientConfig {
	out := commonconfig.HTTPClientConfig{
		ProxyConfig: t.proxy(p),
		TLSConfig:   t.tls(c.TLSConfig),
		BearerToken: t.secret(c.BearerTokenSecret),
	}
	if a := c.Authorization; a != nil {
		out.Authorization = &commonconfig.Authorization{Type: a.Type, Credentials: t.secret(a.Credentials)}
	}
	if a := c.BasicAuth; a != nil {
		out.BasicAuth = &commonconfig.BasicAuth{Username: t.lookup(kindSecret, a.Username), Password: t.secret(a.Password)}
	}
	if a := c.OAuth2; a != nil {
		out.OAuth2 = &commonconfig.OAuth2{
			ProxyConfig:    t.proxy(&a.proxy),
			TLSConfig:      t.tls(a.TLSConfig),
			ClientID:       t.value("oauth2.clientId", a.ClientID),
			ClientSecret:   t.secret(a.ClientSecret),
			TokenURL:       a.TokenURL,
			Scopes:         a.Scopes,
			EndpointParams: a.EndpointParams,
		}
	}
	return out
}

func (t *translator) proxy(p *proxy) commonconfig.ProxyConfig {
	if p.ProxyFromEnvironment { // the variables can contain the server's credentials for its proxy
		t.failf("%w: proxyFromEnvironment; set proxyUrl instead", errUnsupported)
	}
	out := commonconfig.ProxyConfig{NoProxy: p.NoProxy}
	if p.ProxyURL != "" {
		parsed, err := url.Parse(p.ProxyURL)
		if err != nil {
			t.failf("proxyUrl: %s", redact.Text(err.Error()))
		}
		out.ProxyURL.URL = parsed
	}
	headers := commonconfig.ProxyHeader{}
	for _, name := range slices.Sorted(maps.Keys(p.ProxyConnectHeader)) {
		for _, ref := range p.ProxyConnectHeader[name] {
			headers[name] = append(headers[name], t.secret(ref))
		}
	}
	if len(headers) > 0 {
		out.ProxyConnectHeader = headers
	}
	return out
}

func (t *translator) tls(c *tlsConfig) commonconfig.TLSConfig {
	if c == nil {
		return commonconfig.TLSConfig{}
	}
	return commonconfig.TLSConfig{
		CAFile:             t.file("tlsConfig.caFile", c.CAFile, caFile),
		CertFile:           t.file("tlsConfig.certFile", c.CertFile, ""),
		KeyFile:            t.file("tlsConfig.keyFile", c.KeyFile, ""),
		CA:                 t.value("tlsConfig.ca", c.CA),
		Cert:               t.value("tlsConfig.cert", c.Cert),
		Key:                t.secret(c.KeySecret),
		ServerName:         c.ServerName,
		InsecureSkipVerify: c.InsecureSkipVerify,
		MinVersion:         t.tlsVersion("tlsConfig.minVersion", c.MinVersion),
		MaxVersion:         t.tlsVersion("tlsConfig.maxVersion", c.MaxVersion),
	}
}

func (t *translator) tlsVersion(field, name string) commonconfig.TLSVersion {
	version, ok := commonconfig.TLSVersions[name]
	if !ok && name != "" {
		t.failf("%s: unknown TLS version: %s", field, name)
	}
	return version
}
