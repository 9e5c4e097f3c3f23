package blame

import (
	"net/http"
	"reflect"
	"slices"
)

// This file identifies the errors of franz-go's schema registry client by reflection, because that client is a module of its own.

const registryPackage = "github.com/twmb/franz-go/pkg/sr"

// These are error codes of a schema registry.
const (
	registryNotPermitted = 42205 // The registry is read-only, or in import mode.
	firstRegistryFailure = 50000
)

// registryInputStatuses are the statuses with which a registry refuses a schema, a subject or an id.
var registryInputStatuses = []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity}

// isRegistryOutage matches each response that is not a registry's refusal of the request's input. A response without an error code
// comes from a proxy, whatever its status is.
func isRegistryOutage(err error) bool {
	value := reflect.Indirect(reflect.ValueOf(err))
	if value.Kind() != reflect.Struct || value.Type().PkgPath() != registryPackage {
		return false
	}
	switch value.Type().Name() {
	case "ResponseError":
		code := intField(value, "ErrorCode")
		return code == 0 || isRegistryOutageCode(code) || !slices.Contains(registryInputStatuses, httpStatus(err))
	case "Error": // The result of ResponseError.SchemaError.
		return isRegistryOutageCode(intField(value, "Code"))
	}
	return false
}

func isRegistryOutageCode(code int) bool {
	return code == registryNotPermitted || code >= firstRegistryFailure
}
