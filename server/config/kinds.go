package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/adhocore/gronx"
	"github.com/prometheus/common/model"
)

// setter reads one value into a Config.
type setter func(*Config, string) error

// text is any string; the empty one only if it means something.
func text(field func(*Config) *string, mayBeEmpty bool) setter {
	return func(c *Config, s string) error {
		if s == "" && !mayBeEmpty {
			return errors.New("must not be empty")
		}
		*field(c) = s
		return nil
	}
}

// file is the path of a file or folder.
func file(field func(*Config) *string, mayBeEmpty bool) setter {
	return func(c *Config, s string) error {
		if err := expandHome(&s); err != nil {
			return err
		}
		return text(field, mayBeEmpty)(c, s)
	}
}

// files are paths separated by commas.
func files(field func(*Config) *[]string) setter {
	return func(c *Config, s string) error {
		err := texts(field, nil)(c, s)
		for i := range *field(c) {
			err = cmp.Or(err, expandHome(&(*field(c))[i]))
		}
		return err
	}
}

// expandHome puts the home folder in the place of ~, as a shell would.
func expandHome(path *string) error {
	rest, ok := strings.CutPrefix(*path, "~/")
	if !ok {
		return nil
	}
	home, err := os.UserHomeDir()
	*path = filepath.Join(home, rest)
	return err
}

func hostPort(field func(*Config) *string) setter {
	return func(c *Config, s string) error {
		_, port, err := net.SplitHostPort(s)
		if err == nil {
			_, err = strconv.ParseUint(port, 10, 16)
		}
		if err != nil {
			return fmt.Errorf("%q is not a host and a port, such as 127.0.0.1:9595", s)
		}
		*field(c) = s
		return nil
	}
}

func boolean(field func(*Config) *bool) setter {
	return func(c *Config, s string) error {
		yes := strings.EqualFold(s, "true")
		if !yes && !strings.EqualFold(s, "false") {
			return fmt.Errorf("%q is not true or false", s)
		}
		*field(c) = yes
		return nil
	}
}

// booleanOrAuto reads a Boolean, or auto as nil.
func booleanOrAuto(field func(*Config) **bool) setter {
	return func(c *Config, s string) error {
		switch strings.ToLower(s) {
		case "auto":
			*field(c) = nil
		case "true":
			*field(c) = new(true)
		case "false":
			*field(c) = new(false)
		default:
			return fmt.Errorf("%q is not true, false or auto", s)
		}
		return nil
	}
}

// duration reads Prometheus' durations: 15s, 1h30m, 7d, 1y. 0 only if it means something.
func duration(field func(*Config) *time.Duration, mayBeZero bool) setter {
	return func(c *Config, s string) error {
		d, err := model.ParseDuration(s)
		if err != nil {
			return fmt.Errorf("%w: expected a duration such as 15s, 1h30m, 180d or 1y (m is minutes)", err)
		}
		if d == 0 && !mayBeZero {
			return errors.New("must be greater than 0")
		}
		*field(c) = time.Duration(d)
		return nil
	}
}

// units of size, in capitals, the longer names first. As in Prometheus, 1KB has 1024 bytes.
var units = []struct {
	name string
	size int64
}{
	{"KIB", 1 << 10}, {"MIB", 1 << 20}, {"GIB", 1 << 30}, {"TIB", 1 << 40},
	{"KI", 1 << 10}, {"MI", 1 << 20}, {"GI", 1 << 30}, {"TI", 1 << 40}, // of Kubernetes
	{"KB", 1 << 10}, {"MB", 1 << 20}, {"GB", 1 << 30}, {"TB", 1 << 40}, {"B", 1}, {"", 1},
}

// size reads a number of bytes, with or without a unit.
func size(field func(*Config) *int64, least int64) setter {
	return func(c *Config, s string) error {
		for _, u := range units {
			digits, ok := strings.CutSuffix(strings.ToUpper(s), u.name)
			if !ok {
				continue
			}
			n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
			if err != nil {
				return fmt.Errorf("%q is not a size such as 1048576, 256MiB or 2GiB", s)
			}
			if n < 0 || n > math.MaxInt64/u.size || n*u.size < least {
				return fmt.Errorf("%s is out of range: the minimum is %d bytes", s, least)
			}
			*field(c) = n * u.size
			return nil
		}
		return nil
	}
}

func count(field func(*Config) *int, least, most int) setter {
	return func(c *Config, s string) error {
		n, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", s)
		}
		if n < least || n > most {
			return fmt.Errorf("%d is not between %d and %d", n, least, most)
		}
		*field(c) = n
		return nil
	}
}

// minFeatureLevel equals engine.LevelFloor. It is checked here too, because a restore at startup precedes the engine.
const minFeatureLevel = 12

func maxFeatureLevel(c *Config, s string) error {
	c.MaxFeatureLevel = nil
	if s == "" {
		return nil
	}

	c.MaxFeatureLevel = new(int)
	if err := count(func(c *Config) *int { return c.MaxFeatureLevel }, 0, math.MaxInt32)(c, s); err != nil {
		return err
	}
	if *c.MaxFeatureLevel < minFeatureLevel {
		return fmt.Errorf("this version requires at least %d, got %s; remove the setting, or keep running 0.8.0 while you may need to roll back to an earlier version",
			minFeatureLevel, s)
	}
	return nil
}

// cron is a time that comes again.
func cron(field func(*Config) *string) setter {
	return func(c *Config, s string) error {
		if s != "" && !gronx.IsValid(s) {
			return fmt.Errorf("%q is not a valid schedule: expected five crontab fields, such as `30 3 * * *`, or a macro such as @daily", s)
		}
		if _, err := gronx.NextTickAfter(s, time.Now().UTC(), false); s != "" && err != nil { // in UTC, because the library fails at clock changes
			return fmt.Errorf("%q never matches a date: check its day and month", s)
		}
		*field(c) = s
		return nil
	}
}

// part is a number from 0 to 1.
func part(field func(*Config) *float64) setter {
	return func(c *Config, s string) error {
		v, err := strconv.ParseFloat(s, 64)
		if err != nil || !(v >= 0 && v <= 1) {
			return fmt.Errorf("%q is not a number from 0 to 1", s)
		}
		*field(c) = v
		return nil
	}
}

func level(field func(*Config) *string) setter {
	return func(c *Config, s string) error {
		switch name := strings.ToLower(s); name {
		case "debug", "info", "warn", "error":
			*field(c) = name
			return nil
		}
		return fmt.Errorf("%q is not debug, info, warn or error", s)
	}
}

// oneOf takes one of the names.
func oneOf(field func(*Config) *string, names ...string) setter {
	return func(c *Config, v string) error {
		i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, v) })
		if i < 0 {
			return fmt.Errorf("%q is not one of %s", v, strings.Join(names, ", "))
		}
		*field(c) = names[i]
		return nil
	}
}

// texts reads values separated by commas; check, if given, judges each.
func texts(field func(*Config) *[]string, check func(string) error) setter {
	return func(c *Config, s string) error {
		list, err := splitList(s)
		if err != nil {
			return err
		}

		if check != nil {
			for _, item := range list {
				if err := check(item); err != nil {
					return err
				}
			}
		}

		*field(c) = list
		return nil
	}
}

// pattern reads a regular expression for a whole text; empty: none.
func pattern(field func(*Config) **regexp.Regexp) setter {
	return func(c *Config, s string) (err error) {
		if *field(c) = nil; s != "" {
			*field(c), err = regexp.Compile("^(?:" + s + ")$")
		}
		return err
	}
}

// hostName judges the name of a host, without a port.
func hostName(s string) error {
	if strings.ContainsAny(s, ":/ *@") {
		return fmt.Errorf("%q is not a host name such as metrics.example", s)
	}
	return nil
}

// webURL reads a URL that browsers can open, or nothing.
func webURL(field func(*Config) *string) setter {
	return func(c *Config, s string) error {
		u, err := url.Parse(s)
		if s != "" && (err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https") {
			return errors.New("not an http or https URL without credentials")
		}
		*field(c) = strings.TrimSuffix(s, "/")
		return nil
	}
}
