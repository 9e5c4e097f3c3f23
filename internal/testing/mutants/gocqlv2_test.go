package mutants

// driverV2Mutants are of the module for services on the Apache driver v2.
var driverV2Mutants = []mutant{
	{"SslOpts is dropped", "cassandra/gocqlv2/transport.go", []string{"if from.SslOpts == nil {", "if true {"}, "TestTLS", ""},
	{"EnableHostVerification is ignored", "cassandra/gocqlv2/transport.go", []string{", EnableHostVerification: o.EnableHostVerification", ""}, "TestTLS", ""},
	{"a certificate is verified for another name than in driver v2", "cassandra/gocqlv2/transport.go", []string{
		`hasFiles || !config.InsecureSkipVerify && config.ServerName == ""`, "hasFiles && false"}, "TestTLS", ""},
	{"a client certificate is dropped", "cassandra/gocqlv2/transport.go", []string{"CertPath: o.CertPath, KeyPath: o.KeyPath, ", ""}, "TestTLS", ""},
	{"a HostDialer is dropped", "cassandra/gocqlv2/transport.go", []string{"if from.HostDialer != nil {", "if false {"}, "TestTLS", ""},
	{"an unreadable CA turns TLS off", "cassandra/gocqlv2/transport.go", []string{"if err != nil {\n\t\treturn err\n", "if err != nil {\n\t\treturn nil\n"}, "TestUnusableCA", ""},
	{"CaPath is added to the caller's pool", "internal/drivers/tlsfiles/ssl_options.go", []string{"NewCertPool()).Clone()", "NewCertPool())", "RootCAs.Clone()", "RootCAs"}, "TestTheCallersTLS", "cassandra/gocqlv2"},
	{"each dial reads the caller's pool", "internal/drivers/tlsfiles/ssl_options.go", []string{"RootCAs.Clone()", "RootCAs"}, "TestLaterChangeOfTheCallersPool", "cassandra/gocqlv2"},
	{"an Authenticator is dropped", "cassandra/gocqlv2/auth.go", []string{"to.Authenticator = adaptAuthenticator(from.Authenticator)", ""}, "TestAuthentication", ""},
	{"an AuthProvider is dropped", "cassandra/gocqlv2/auth.go", []string{"if provide == nil {", "if true {"}, "TestAuthentication", ""},
	{"an authenticator cannot check the server", "cassandra/gocqlv2/auth.go", []string{
		"response, next, err :=", "response, _, err :=", "adaptAuthenticator(next)", "nil"}, "TestAuthenticatorCanRefuse", ""},
	{"an unknown setting is ignored", "cassandra/gocqlv2/config_refusal.go", []string{"\t\tdefault:", "\t\tcase false:"}, "TestUnknownFields", ""},
	{"the fields of a configuration are not checked", "cassandra/gocqlv2/config.go", []string{"reflect.ValueOf(from).Elem()", "reflect.ValueOf(struct{}{})"}, "TestRefusedSettings", ""},
	{"a HostFilter is dropped", "cassandra/gocqlv2/callbacks.go", []string{"if from.HostFilter != nil {", "if false {"}, "TestQueriesStayInTheDataCenter", ""},
	{"a host policy loses its data centre", "cassandra/gocqlv2/host_policy.go", []string{`policy.FieldByName("local").String()`, `""`}, "TestQueriesStayInTheDataCenter", ""},
	{"an unknown option of a host policy is ignored", "cassandra/gocqlv2/host_policy.go", []string{"case isOption && ", "case isOption && false && "}, "TestUnknownHostPolicies", ""},
	{"an option of another kind is read from a host policy", "cassandra/gocqlv2/host_policy.go", []string{"value.Kind() == options.read[field.Name]", "options.read[field.Name] != 0"}, "TestUnknownHostPolicies", ""},
	{"the errors of a changed driver v2 lose their code", "cassandra/gocqlv2/config.go", []string{"\t\trefuseChangedErrors(detailedTypes),\n", ""}, "TestChangedErrorsOfDriverV2AreRefused", ""},
	{"a retry policy repeats a query that is not idempotent", "cassandra/gocqlv2/callbacks.go", []string{"query.IsIdempotent()", "query != nil"}, "TestRetryPolicy", ""},
	{"driver v2 ignores a marshaler for gocql", "cassandra/gocqlv2/value_check.go", []string{"case isForeign(v.Type()):", "case false:"}, "TestNestedValuesForGocql", ""},
	{"driver v2 stores a named int64 as another duration", "cassandra/gocqlv2/value_check.go", []string{"t.Type() == v2.TypeDuration &&", "false &&"}, "TestBlame", ""},
	{"v2.UnsetValue writes null", "cassandra/gocqlv2/value.go", []string{"v == any(v2.UnsetValue) || ", ""}, "TestValuesAreEncoded", ""},
	{"a wrapped value is blamed for an added field", "cassandra/gocqlv2/value.go", []string{"remedy != nil {", "false {"}, "TestAnAddedField", ""},
	{"a sink does not recognize a decoding error of driver v2", "cassandra/gocqlv2/scan.go", []string{"(err); ok {", "(err); ok && false {"}, "TestScanErrors", ""},
	{"a converted error hides the original", "cassandra/gocqlv2/errors.go", []string{"Unwrap() error { return e.error }", "Unwrap() error { return nil }"}, "TestSettleTakes", ""},
	{"a wrapped key differs from the same plain key", "internal/drivers/cqlvalue/key.go", []string{"identity(reflect.ValueOf(a.UnwrapCQL()), depth)", "fmt.Sprint(a)"}, "TestAdaptedValues", "internal/drivers/cqlvalue"},
	{"the parts of a wrapped key are compared without their driver", "internal/drivers/cqlvalue/key.go", []string{"if outer != nil {", "if false {"}, "TestAdaptedKeys", "internal/drivers/cqlvalue"},
}
