package config

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/textfile"
)

// parse reads a YAML mapping into c and returns every fault with key and line.
func (c *Config) parse(data []byte) []error {
	if err := textfile.OneDocument(data); err != nil {
		return []error{fmt.Errorf("%w: %w", ErrBadValue, err)}
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil {
		return []error{fmt.Errorf("%w: %w", ErrBadValue, err)}
	}
	if len(doc.Content) == 0 || doc.Content[0].Tag == "!!null" {
		return nil
	}
	c.hasFileSettings = true
	table := map[string]func(*yaml.Node) []error{}
	for _, s := range Settings() {
		if !s.FileOnly {
			table[s.Name] = c.scalar(s)
		}
	}
	table["users"] = func(n *yaml.Node) []error {
		return list(n, "users", func(m map[string]string) {
			c.Users = append(c.Users, auth.User{Name: m["name"], Hash: m["password-hash"], Role: roleOf(m), Limits: limitsOf(m), Team: m["team"],
				Scope: scopeOf(m), Everything: m[everything] != ""})
		}, userFault, append(limitKeys(), "name", "password-hash", "role", "team?", "scope?")...)
	}
	table["tokens"] = func(n *yaml.Node) []error {
		return list(n, "tokens", func(m map[string]string) {
			expires, _ := expiryOf(m) // tokenFault has accepted it
			token := auth.Token{Name: m["name"], Role: roleOf(m), Limits: limitsOf(m), Team: m["team"], Scope: scopeOf(m), Everything: m[everything] != "", Expires: expires}
			c.addTokenEntry(tokenEntry{token: token, file: m["file"], hashes: strings.Split(m["sha256"], ",")})
		}, tokenFault, append(limitKeys(), "name", "sha256?", "file?", "expires?", "role", "team?", "scope?")...)
	}
	table["teams"] = c.teams
	table["oidc-providers"] = c.oidcProviders
	table["client-certificates"] = mappings("client-certificates", &c.ClientCertificates)
	table["series-limits"] = c.seriesLimits
	table["tenant-limits"] = c.tenantLimits
	table["retention-rules"] = c.retentionRules
	table["object-store"] = objectStoreSection(table)
	table["write-relabel-configs"] = c.relabelConfigs
	table["otlp"] = c.otlpSection
	table["slo"] = c.objectives
	return mapping(doc.Content[0], "", table)
}

// mapping hands each value of a YAML mapping to the function of its key.
func mapping(n *yaml.Node, where string, table map[string]func(*yaml.Node) []error) (errs []error) {
	if n.Kind != yaml.MappingNode {
		return []error{fmt.Errorf("line %d: %s%w: expected a mapping of keys to values", n.Line, where, ErrBadValue)}
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		v = cmp.Or(v.Alias, v)
		read, known := table[k.Value]
		switch {
		case !known:
			errs = append(errs, fmt.Errorf("line %d: %s%w %q%s", k.Line, where, ErrUnknownKey, k.Value, keyAdvice(k.Value, table)))
		case seen[k.Value]:
			errs = append(errs, fmt.Errorf("line %d: %s%s: %w: key is repeated", k.Line, where, k.Value, ErrBadValue))
		default:
			seen[k.Value] = true
			errs = append(errs, read(v)...)
		}
	}
	return errs
}

// keyAdvice returns the end of the error for a key that is not in table, or "" if there is no advice.
func keyAdvice(key string, table map[string]func(*yaml.Node) []error) string {
	lower := strings.ToLower(key)
	for _, similar := range []string{strings.ReplaceAll(lower, "_", "-"), strings.ReplaceAll(lower, "-", "_")} {
		if table[similar] != nil {
			return fmt.Sprintf(": use %q", similar)
		}
	}
	if table["scrape-config"] != nil && (key == "global" || key == "alerting" || key == "scrape_configs" || key == "scrape_config_files") {
		return ": this is a section of a Prometheus configuration file; pass such a file with --config.file, " +
			"or with --scrape-config to use only its scrape jobs"
	}
	return ""
}

func (c *Config) scalar(s Setting) func(*yaml.Node) []error {
	return func(n *yaml.Node) []error {
		value := n.Value
		if n.Tag == "!!null" { // as which a key without a value is read, and ~
			value = ""
		}
		if s.List && (n.Kind == yaml.SequenceNode || n.Kind == yaml.MappingNode && (s.Name == "external-labels" || s.Name == "kafka-topics")) {
			var ok bool
			if value, ok = joined(n); !ok {
				return []error{fmt.Errorf("line %d: %s: %w: expected a list of single values", n.Line, s.Name, ErrBadValue)}
			}
		} else if n.Kind != yaml.ScalarNode {
			return []error{fmt.Errorf("line %d: %s: %w: expected a single value", n.Line, s.Name, ErrBadValue)}
		}
		c.sources[s.Name] = fromFile
		if err := c.set(&s, value); err != nil {
			return []error{fmt.Errorf("line %d: %s: %w", n.Line, s.Name, err)}
		}
		return nil
	}
}

// joined returns a YAML sequence or mapping in the syntax of a list flag.
func joined(n *yaml.Node) (string, bool) {
	var items []string
	for i, item := range n.Content {
		if item.Kind != yaml.ScalarNode || item.Value == "" {
			return "", false
		}
		if n.Kind == yaml.MappingNode && i%2 == 1 { // A value follows its name.
			items[i/2] += "=" + item.Value
			continue
		}
		items = append(items, item.Value)
	}
	return joinList(items), true
}

// list reads a YAML list of mappings with the given keys, of which those that end in ? are optional. The errors
// contain no values, because they can be secret.
func list(n *yaml.Node, name string, add func(map[string]string), judge func(map[string]string) error, keys ...string) (errs []error) {
	if n.Kind != yaml.SequenceNode {
		return []error{fmt.Errorf("line %d: %s: %w: expected a list", n.Line, name, ErrBadValue)}
	}
	for _, item := range n.Content {
		got := map[string]string{}
		table := map[string]func(*yaml.Node) []error{}
		for _, k := range keys {
			k = strings.TrimSuffix(k, "?")
			table[k] = func(v *yaml.Node) []error {
				if k == "scope" && isEverything(v) {
					got[everything] = v.Value
					return nil
				}
				if k == "scope" {
					s, err := parseScope(v)
					if err != nil {
						return []error{fmt.Errorf("line %d: %s: scope: %w: %w", v.Line, name, ErrBadValue, err)}
					}
					v = &yaml.Node{Kind: yaml.ScalarNode, Value: s.String()}
				}
				if v.Kind != yaml.ScalarNode || v.Value == "" {
					return []error{fmt.Errorf("line %d: %s: %s: %w: expected a single value", v.Line, name, k, ErrBadValue)}
				}
				got[k] = v.Value
				return nil
			}
		}
		faults := mapping(item, name+": ", table)
		for _, k := range keys {
			if len(faults) == 0 && got[k] == "" && !strings.HasSuffix(k, "?") {
				faults = append(faults, fmt.Errorf("line %d: %s: %w: %s is missing", item.Line, name, ErrBadValue, k))
			}
		}
		if len(faults) == 0 {
			if err := judge(got); err != nil {
				faults = append(faults, fmt.Errorf("line %d: %s: %w: %w", item.Line, name, ErrBadValue, err))
			} else {
				add(got)
			}
		}
		errs = append(errs, faults...)
	}
	return errs
}
