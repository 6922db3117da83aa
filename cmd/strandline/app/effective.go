package app

import (
	"strconv"

	"github.com/alecthomas/units"
	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
)

// reportedSettings returns the settings in effect for the API, without secrets.
func (e *environment) reportedSettings(db *engine.DB) *config.Config {
	c := e.currentSettings().Redacted()
	values := derivedValues(c, e.initialLimit, maxOpenFiles(), db.MaxSeries())
	values["kafka-group"] = kafkaIdentity{e, db}.group()
	return c.WithValues(values)
}

// derivedValues returns the values of the settings that the limits on memory and open files have changed.
func derivedValues(c *config.Config, limit int64, files uint64, maxSeries int) map[string]string {
	m := boundMemory(c, limit)
	values := map[string]string{"max-series": strconv.Itoa(maxSeries)}
	for _, s := range []struct {
		name               string
		configured, actual int64
	}{
		{"max-connections", int64(c.MaxConnections), int64(connectionsWithin(maxConnections(c, limit), files))},
		{"live-max-connections", int64(c.LiveMaxConnections), int64(min(c.LiveMaxConnections, c.MaxConnections))},
		{"head-bytes", c.HeadBytes, m.head},
		{"index-cache-bytes", c.IndexCacheBytes, m.indexCache},
		{"query-cache-bytes", c.QueryCacheBytes, m.queryCache},
		{"dashboard-cache-bytes", c.DashboardCacheBytes, m.dashboardCache},
		{"write-relabel-cache-bytes", c.WriteRelabelCacheBytes, m.relabelCache},
		{"scrape-memory-bytes", c.ScrapeMemoryBytes, m.scrape},
	} {
		if s.actual != s.configured {
			values[s.name] = strconv.FormatInt(s.actual, 10)
		}
	}
	return values
}

// withRecordedRetention replaces the defaults of absent retention settings in values by the recorded policy.
func withRecordedRetention(values map[string]string, c *config.Config, recorded engine.RetentionSettings) map[string]string {
	given := c.RetentionSettings()
	if given.Retention == nil {
		values["retention"] = commonmodel.Duration(max(0, recorded.Retention)).String()
	}
	if given.Bytes == nil && recorded.Bytes > 0 {
		values["retention-bytes"] = units.Base2Bytes(recorded.Bytes).String()
	}
	return values
}
