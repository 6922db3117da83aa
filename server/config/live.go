package config

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/auth"
)

// liveQueries returns the settings of live queries.
func liveQueries() []Setting {
	return []Setting{
		{Name: "live-max-connections", Type: "int", Default: "2048", Help: "Maximum number of concurrent live query connections, in addition to other connections. Capped at the configured max-connections. Under a memory limit, they also count towards the memory for reads.", set: count(func(c *Config) *int { return &c.LiveMaxConnections }, 1, 1<<20)},
		{Name: "live-max-subscriptions", Type: "int", Default: "100", Help: "Maximum number of subscriptions per live query connection.", set: count(func(c *Config) *int { return &c.LiveMaxSubscriptions }, 1, 1<<16)},
		{Name: "live-max-series", Type: "int", Default: "1000", Help: "Maximum number of series per live subscription.", set: count(func(c *Config) *int { return &c.LiveMaxSeries }, 1, 1<<24)},
		{Name: "live-max-queries", Type: "int", Default: "1000", Help: "Maximum number of distinct live queries running concurrently. A user or token with per-client limits can use at most half of them.", set: count(func(c *Config) *int { return &c.LiveMaxQueries }, 1, 1<<20)},
		{Name: "live-max-backfill", Type: "duration", Default: "24h", Help: "Maximum time in the past from which a live query can start or resume.", set: duration(func(c *Config) *time.Duration { return &c.LiveMaxBackfill }, false)},
		{Name: "live-max-message-bytes", Type: "size", Default: "64KiB", Help: "Maximum size of a message from a live query client.", set: size(func(c *Config) *int64 { return &c.LiveMaxMessageBytes }, 1024)},
		{Name: "live-delay", Type: "duration", Default: "500ms", Help: "Delay between the timestamp of a live query step and its evaluation.", set: duration(func(c *Config) *time.Duration { return &c.LiveDelay }, true)},
		{Name: "live-horizon", Type: "duration", Default: "1m", Help: "Maximum age of a live query step that is sent again when late samples change it. 0 disables these corrections.", set: duration(func(c *Config) *time.Duration { return &c.LiveHorizon }, true)},
		{Name: "live-write-timeout", Type: "duration", Default: "10s", Help: "Time after which a live query client that has stopped reading is disconnected.", set: duration(func(c *Config) *time.Duration { return &c.LiveWriteTimeout }, false)},
		{Name: "live-origins", Type: "list", List: true, Reloadable: true, Help: "Origins allowed to open live queries in addition to the server's own, such as `https://a.example,https://b.example:8443`, or `*` for all.", set: origins(func(c *Config) *[]string { return &c.LiveOrigins })},
		{Name: "live-client-origins", Type: "list", List: true, Reloadable: true, Help: "Origins whose pages may use the browser client, such as `https://a.example,https://b.example:8443`, or `*` for all. They can open live queries and run instant and range queries.", set: origins(func(c *Config) *[]string { return &c.LiveClientOrigins })},
		{Name: "live-compression", Type: "bool", Default: "true", Help: "Compress messages for live query clients that request compression.", Switch: true, set: boolean(func(c *Config) *bool { return &c.LiveCompression })},
	}
}

// origins reads a list of scheme://host[:port], as browsers write them, or the star.
func origins(field func(*Config) *[]string) setter {
	return func(c *Config, s string) error {
		items, err := splitList(s)
		if err != nil {
			return err
		}

		*field(c) = nil
		for _, o := range items {
			if o != "*" {
				u, err := url.Parse(o)
				if err != nil || u.Scheme == "" || u.Host == "" || *u != (url.URL{Scheme: u.Scheme, Host: u.Host}) || strings.Contains(u.Host, "*") {
					return errors.New("expected comma-separated origins such as https://a.example:8443, or only * to allow all")
				}
				o = auth.CanonicalOrigin(u)
			}
			*field(c) = append(*field(c), o)
		}
		return nil
	}
}
