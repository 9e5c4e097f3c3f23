package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// byteman is a Java agent that adds code to methods of the server.
var byteman = artifact{group: "org.jboss.byteman", name: "byteman", version: "4.0.20"}

const schemaDelayFile = "schema-delay.btm"

// schemaDelayAgent downloads the agent and returns the JVM argument that loads it with the rules in a node's folder.
func schemaDelayAgent(ctx context.Context, folder string, say func(string, ...any)) (string, error) {
	lib, err := byteman.jars(ctx, say)
	if err != nil {
		return "", fmt.Errorf("cluster: %w", err)
	}
	jar := filepath.Join(lib, byteman.name+"-"+byteman.version+".jar")
	return fmt.Sprintf("-javaagent:%s=script:%s", jar, filepath.Join(folder, schemaDelayFile)), nil
}

// schemaDelayRules returns the rules that pause a node before each step of a schema change.
func schemaDelayRules(pause time.Duration) string {
	var rules strings.Builder
	for _, method := range []string{
		"merge",         // system_schema lists the table, but statements report it as missing
		"createTable",   // statements know the table, but fail with "Unknown CF"
		"updateVersion", // the table works, but the node reports its old schema version
	} {
		fmt.Fprintf(&rules, "RULE %s\nCLASS org.apache.cassandra.schema.Schema\nMETHOD %[1]s\nAT ENTRY\nIF true\nDO delay(%d)\nENDRULE\n", method, pause.Milliseconds())
	}
	return rules.String()
}
