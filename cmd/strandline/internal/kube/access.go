package kube

import (
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"
)

// The files that Kubernetes mounts for the service account of a pod.
const (
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount/"
	tokenFile         = serviceAccountDir + "token"
	caFile            = serviceAccountDir + "ca.crt"
)

// file returns the path in a field. It fails unless the path is the allowed one and the object is trusted.
func (t *translator) file(field, path, allowed string) string {
	switch {
	case path == "":
	case path != allowed:
		t.failf("%w: %s %q is not a file of the service account that this field may use; refer to a Secret instead", errForbidden, field, path)
	case !t.trusted:
		t.failf("%w: %s requires that kubernetes-trusted-namespaces includes %q; add the namespace, or refer to a Secret instead", errForbidden, field, t.Namespace)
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
	case err != nil:
		t.failf("%w: cannot read %s %s/%s: %v", errReference, kind, t.Namespace, ref.Name, err)
	default:
		t.failf("%w: %s %s/%s has no key %q", errReference, kind, t.Namespace, ref.Name, ref.Key)
	}
	return value
}

func (t *translator) secret(ref keyRef) string { return t.lookup(kindSecret, ref) }

func (t *translator) value(field string, ref valueRef) string {
	if ref.Secret.Name != "" && ref.ConfigMap.Name != "" {
		t.failf("%s cannot refer to both a Secret and a ConfigMap", field)
	}
	return t.secret(ref.Secret) + t.lookup(kindConfigMap, ref.ConfigMap)
}

// client returns the HTTP client settings of a job. Prometheus rejects the ones that conflict.
func (t *translator) client(c *credentials, p *proxy) section {
	s := t.transport(c.TLSConfig, p)
	s["bearer_token"] = t.secret(c.BearerTokenSecret)
	if a := c.Authorization; a != nil {
		s["authorization"] = section{"type": a.Type, "credentials": t.secret(a.Credentials)}
	}
	if a := c.BasicAuth; a != nil {
		s["basic_auth"] = section{"username": t.secret(a.Username), "password": t.secret(a.Password)}
	}
	if a := c.OAuth2; a != nil {
		o := t.transport(a.TLSConfig, &a.proxy)
		maps.Copy(o, section{"client_id": t.value("oauth2.clientId", a.ClientID), "client_secret": t.secret(a.ClientSecret),
			"token_url": a.TokenURL, "scopes": a.Scopes, "endpoint_params": a.EndpointParams})
		s["oauth2"] = o
	}
	return s.compact()
}

// transport returns the TLS and proxy settings of a job or of its OAuth 2.0 client.
func (t *translator) transport(c *tlsConfig, p *proxy) section {
	if p.ProxyFromEnvironment { // the variables can contain the server's credentials for its proxy
		t.failf("%w: proxyFromEnvironment; set proxyUrl instead", errUnsupported)
	}
	s := section{"proxy_url": p.ProxyURL, "no_proxy": p.NoProxy}
	headers := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(p.ProxyConnectHeader)) {
		for _, ref := range p.ProxyConnectHeader[name] {
			headers[name] = append(headers[name], t.secret(ref))
		}
	}
	if len(headers) > 0 {
		s["proxy_connect_header"] = headers
	}
	if c != nil {
		s["tls_config"] = section{
			"ca_file": t.file("tlsConfig.caFile", c.CAFile, caFile), "cert_file": t.file("tlsConfig.certFile", c.CertFile, ""), "key_file": t.file("tlsConfig.keyFile", c.KeyFile, ""),
			"ca": t.value("tlsConfig.ca", c.CA), "cert": t.value("tlsConfig.cert", c.Cert), "key": t.secret(c.KeySecret),
			"server_name": c.ServerName, "insecure_skip_verify": c.InsecureSkipVerify, "min_version": c.MinVersion, "max_version": c.MaxVersion,
		}.compact()
	}
	return s.compact()
}
