package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/quota"
)

// TenantLimit limits a tenant in the whole cluster. Zero means no limit.
type TenantLimit struct {
	Tenant  string
	Series  int     // active series
	Samples float64 // per second
}

func tenantLabel(c *Config, name string) error {
	if name != "" && (!commonmodel.LegacyValidation.IsValidLabelName(name) || strings.HasPrefix(name, "__")) {
		return fmt.Errorf("%q is not a label name such as tenant; it must not start with __", name)
	}
	c.TenantLabel = name
	return nil
}

// tenantLimits reads the list of tenant-limits.
func (c *Config) tenantLimits(n *yaml.Node) []error {
	check := func(m map[string]string) error {
		if slices.ContainsFunc(c.TenantLimits, func(l TenantLimit) bool { return l.Tenant == m["tenant"] }) {
			return fmt.Errorf("tenant: %q is listed twice", m["tenant"])
		} else if len(m) == 1 {
			return errors.New("set max-series, max-samples or both")
		}
		return limitsFault(m)
	}
	return list(n, "tenant-limits", func(m map[string]string) {
		l := limitsOf(m)
		c.TenantLimits = append(c.TenantLimits, TenantLimit{m["tenant"], l.Series, l.Samples})
	}, check, "tenant", quota.Series+"?", quota.Samples+"?")
}

func (c *Config) sharedTenantLimits() SharedValue {
	items := map[string]string{}
	for _, l := range c.TenantLimits {
		items[l.Tenant] = fmt.Sprint(l.Series, l.Samples)
	}
	return sharedItems(items, "tenant")
}
