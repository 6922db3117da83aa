package grafana

import "strings"

// units are ours of Grafana's. What is not here is shown as it is written.
var units = map[string]string{
	"none": "none", "short": "number", "locale": "integer", "string": "", "sishort": "number",
	"percent": "percent", "percentunit": "ratio",
	"bytes": "bytes", "decbytes": "decimal bytes", "bits": "bits", "decbits": "bits",
	"kbytes": "KiB", "mbytes": "MiB", "gbytes": "GiB", "tbytes": "TiB", "deckbytes": "kB", "decmbytes": "MB", "decgbytes": "GB", "dectbytes": "TB",
	"Bps": "decimal bytes/s", "binBps": "bytes/s", "bps": "bits/s", "binbps": "bits/s", "pps": "packets/s",
	"KiBs": "KiB/s", "MiBs": "MiB/s", "GiBs": "GiB/s", "KBs": "kB/s", "MBs": "MB/s", "GBs": "GB/s", "Kbits": "kbit/s", "Mbits": "Mbit/s", "Gbits": "Gbit/s",
	"s": "seconds", "ms": "milliseconds", "µs": "microseconds", "us": "microseconds", "ns": "nanoseconds", "m": "minutes", "h": "hours", "d": "days",
	"dtdurations": "seconds", "dtdurationms": "milliseconds", "dthms": "seconds", "clocks": "seconds", "clockms": "milliseconds",
	"dateTimeAsIso": "date ms", "dateTimeAsIsoNoDateIfToday": "date ms", "dateTimeAsUS": "date ms", "dateTimeAsUSNoDateIfToday": "date ms",
	"dateTimeAsLocal": "date ms", "dateTimeAsLocalNoDateIfToday": "date ms", "dateTimeAsSystem": "date ms", "dateTimeFromNow": "date ms",
	"cps": "counts/s", "ops": "ops/s", "reqps": "requests/s", "rps": "reads/s", "wps": "writes/s", "iops": "I/O ops/s", "eps": "events/s", "mps": "messages/s",
	"recps": "records/s", "rowsps": "rows/s", "cpm": "counts/min", "opm": "ops/min", "rpm": "reads/min", "wpm": "writes/min", "epm": "events/min", "reqpm": "requests/min",
	"hertz": "Hz", "celsius": "°C", "fahrenheit": "°F", "kelvin": "K", "humidity": "%H", "degree": "°", "rotrpm": "rpm", "rothz": "Hz",
	"volt": "V", "mvolt": "mV", "kvolt": "kV", "amp": "A", "mamp": "mA", "watt": "W", "mwatt": "mW", "kwatt": "kW", "megwatt": "MW", "watth": "Wh", "kwatth": "kWh",
	"joule": "J", "ohm": "Ω", "voltamp": "VA", "dB": "dB", "dBm": "dBm", "ppm": "ppm", "currencyUSD": "$", "currencyEUR": "€", "currencyGBP": "£",
}

// unit returns ours; beside it stand texts for no and yes of those that have them.
func unit(s string) (unit, no, yes string) {
	switch s {
	case "bool":
		return "", "False", "True"
	case "bool_yes_no":
		return "", "No", "Yes"
	case "bool_on_off":
		return "", "Off", "On"
	}
	if ours, ok := units[s]; ok {
		return ours, "", ""
	}
	if kind, rest, ok := strings.Cut(s, ":"); ok {
		if kind == "time" {
			return "date ms", "", ""
		}
		return strings.TrimSpace(rest), "", "" // suffix, prefix, count, si, currency
	}
	return s, "", ""
}
