package otlp

import (
	"slices"
	"strings"
)

// The rules in this file determine the labels of stored series, so they must never change.

// identifiesResource reports whether an attribute distinguishes its resource from others. hasInstance means that
// the resource has a service.instance.id, which already identifies its process, container and host.
//
// The semantic conventions call the identifying attributes of an entity its name, id or uid, and the Collector's
// receivers follow that for their own entities, such as rabbitmq.queue.name. A list of all keys would miss those.
func identifiesResource(key string, hasInstance bool) bool {
	if namesDatabaseObject(key) {
		return true
	}
	if hasInstance || isIdentifying(key) || isDescriptive(key) {
		return false
	}
	switch key {
	case "cloud.region", "cloud.resource_id", "deployment.environment", "faas.instance", "process.pid", "server.address", "server.port",
		"mysql.instance.endpoint", "haproxy.addr", "haproxy.proxy_name", "haproxy.service_name":
		return true
	}
	return strings.HasSuffix(key, ".name") || strings.HasSuffix(key, ".id") || strings.HasSuffix(key, ".uid")
}

// namesDatabaseObject reports whether an attribute names a part of a database server. The receivers send each
// part as a resource with the service.instance.id of the server.
func namesDatabaseObject(key string) bool {
	switch key {
	case "postgresql.database.name", "postgresql.schema.name", "postgresql.table.name", "postgresql.index.name",
		"sqlserver.database.name", "db.namespace", "database": // The last one is from the MongoDB receiver.
		return true
	}
	return false
}

// isDescriptive reports whether an attribute describes software or hardware that many resources have in common.
func isDescriptive(key string) bool {
	namespaces := [...]string{"telemetry.", "os.", "process.runtime.", "webengine.", "container.image.", "container.runtime.",
		"host.image.", "host.cpu.", "device.model."}
	for _, namespace := range namespaces {
		if strings.HasPrefix(key, namespace) {
			return true
		}
	}
	return false
}

func hasInstanceID(attributes []attribute) bool {
	return slices.ContainsFunc(attributes, func(a attribute) bool { return a.key == serviceInstance && a.value != "" })
}
