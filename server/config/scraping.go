package config

import (
	"errors"
	"net"
	"strconv"
	"strings"
)

// scraping returns the settings that select scrape targets.
func scraping() []Setting {
	return []Setting{
		{Name: "scrape", Type: "list", List: true, Reloadable: true, Help: "Targets to scrape at `/metrics`, as host:port, such as `localhost:9100`. Their job label is `static`.", set: texts(func(c *Config) *[]string { return &c.ScrapeTargets }, checkScrapeTarget)},
		{Name: "scrape-config", Type: "path", Reloadable: true, Help: "Prometheus configuration file whose scrape jobs the server runs. Static, file, DNS, HTTP, Kubernetes, Consul and Docker discovery are supported.", set: file(func(c *Config) *string { return &c.ScrapeConfig }, true)},
		{Name: "scrape-memory-bytes", Type: "size", Default: "0", Help: "Maximum memory for scraping. All targets together can use 3/5 of it if the memory pool has that much free, and one target 1/5. 0 means 2/3 of the memory limit.", set: size(func(c *Config) *int64 { return &c.ScrapeMemoryBytes }, 0)},
	}
}

// checkScrapeTarget does not quote the value in its error, because a URL may contain a password.
func checkScrapeTarget(s string) error {
	host, port, err := net.SplitHostPort(s)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil || host == "" || strings.ContainsAny(host, "/@?# ") {
		return errors.New("each target must be host:port, such as localhost:9100; use scrape-config for HTTPS, another path or credentials")
	}
	return nil
}
