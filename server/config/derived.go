package config

import (
	"maps"
	"net"
)

// WithValues returns a copy of c whose Values and YAML report the given values, by the name of the setting.
// It is for the values that a server derives from its environment.
func (c *Config) WithValues(values map[string]string) *Config {
	out := *c
	out.values = maps.Clone(c.values)
	maps.Copy(out.values, values)
	return &out
}

// BrowserURL returns the URL at which a user on this host opens the web UI of a server that listens on addr.
func (c *Config) BrowserURL(addr string) string {
	if c.ExternalURL != "" {
		return c.ExternalURL
	}

	if host, port, err := net.SplitHostPort(addr); err == nil && net.ParseIP(host).IsUnspecified() {
		addr = net.JoinHostPort("localhost", port)
	}
	if c.TLSCert != "" {
		return "https://" + addr
	}
	return "http://" + addr
}
