//go:build linux

package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	manifestFile = "../../examples/kubernetes/ledger.yaml"
	unitFile     = "../../examples/systemd/ledger.service"
)

// deployment is what a manifest or a unit says about the command.
type deployment struct {
	args, variables        []string // args starts with the subcommand, and variables has the names.
	endSession             []string // The arguments of the sidecar or of ExecStopPost.
	readyPath, metricsPath string
	grace                  time.Duration
}

type mount struct {
	Name string
	Path string `yaml:"mountPath"`
}

// sessionFolder has the session file of both deployments.
const sessionFolder = "/run/ledger"

func readManifest(t *testing.T) deployment {
	var objects struct { // The fields of all objects are decoded into one value.
		Data map[string]string
		Spec struct {
			Template struct {
				Metadata struct{ Annotations map[string]string }
				Spec     struct {
					Grace    int `yaml:"terminationGracePeriodSeconds"`
					Sidecars []struct {
						Command []string
						Mounts  []mount `yaml:"volumeMounts"`
					} `yaml:"initContainers"`
					Containers []struct {
						Command, Args []string
						Mounts        []mount `yaml:"volumeMounts"`
						Env           []struct{ Name string }
						Ports         []struct {
							Name   string
							Number string `yaml:"containerPort"`
						}
						Probe struct {
							Get     struct{ Path, Port string } `yaml:"httpGet"`
							Timeout int                         `yaml:"timeoutSeconds"`
						} `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	for document := range strings.SplitSeq(readFile(t, manifestFile), "\n---\n") {
		testutil.Must(t, yaml.Unmarshal([]byte(document), &objects))
	}
	pod := objects.Spec.Template
	container := pod.Spec.Containers[0]
	port := container.Ports[0]
	if !slices.Contains(container.Command, "--listen=:"+port.Number) || container.Probe.Get.Port != port.Name || pod.Metadata.Annotations["prometheus.io/port"] != port.Number {
		t.Errorf("the command, the probe and the annotation do not all use port %+v", port)
	}
	if container.Probe.Timeout <= 2 {
		t.Errorf("the probe's timeout is %d s, and /readyz can take 2 s", container.Probe.Timeout)
	}
	sidecar := pod.Spec.Sidecars[0]
	if !slices.Equal(sidecar.Mounts, container.Mounts) || sidecar.Mounts[0].Path != sessionFolder {
		t.Errorf("the containers do not share %s: %v and %v", sessionFolder, sidecar.Mounts, container.Mounts)
	}
	d := deployment{
		endSession: sidecar.Command[1:],
		args:       slices.Concat(container.Command[1:], container.Args), grace: time.Duration(pod.Spec.Grace) * time.Second,
		readyPath: container.Probe.Get.Path, metricsPath: pod.Metadata.Annotations["prometheus.io/path"],
	}
	for name := range objects.Data {
		d.variables = append(d.variables, name)
	}
	for _, variable := range container.Env {
		d.variables = append(d.variables, variable.Name)
	}
	return d
}

func readUnit(t *testing.T) deployment {
	settings := map[string]string{}
	for line := range strings.SplitSeq(readFile(t, unitFile), "\n") {
		name, value, _ := strings.Cut(line, "=")
		settings[name] = value
	}
	grace, err := time.ParseDuration(settings["TimeoutStopSec"] + "s")
	testutil.Must(t, err)
	if folder := "/run/" + settings["RuntimeDirectory"]; folder != sessionFolder {
		t.Errorf("systemd creates %s, want %s", folder, sessionFolder)
	}
	return deployment{
		endSession: strings.Fields(settings["ExecStopPost"])[1:],
		args:       strings.Fields(settings["ExecStart"])[1:], variables: regexp.MustCompile(`TENURE_\w+`).FindAllString(settings["Environment"], -1),
		readyPath: "/readyz", metricsPath: "/metrics", grace: grace,
	}
}

// testDeployment runs two replicas of the command line. It replaces only addresses, paths and names.
func testDeployment(t *testing.T, f *fixture, r recipe, d deployment) {
	t.Parallel()
	tenure := child.WorkTree.Tenure(t)
	resource := filepath.Base(t.Name())
	values := map[string]string{"TENURE_CASSANDRA": f.hosts["cassandra"][0], "TENURE_KEYSPACE": f.name, "TENURE_OWNER": "pod"}
	line := []string{"TENURE_ALLOW_SINGLE_REPLICA=true"}
	for _, name := range d.variables {
		if values[name] == "" {
			t.Fatalf("the test has no value for %s", name)
		}
		line = append(line, name+"="+values[name])
	}
	line = append(line, tenure)
	local := map[string]string{"ledger": resource, "python3": python, "/opt/ledger/" + r.program: pythonFiles + r.program, "cassandra": r.args[0], "app": f.name}
	startIn := func(folder string, args []string) *process {
		line := slices.Clone(line)
		for _, arg := range args {
			arg = regexp.MustCompile(`=[\d.]*:\d+$`).ReplaceAllString(arg, "=127.0.0.1:0")
			if replacement, found := local[arg]; found {
				arg = replacement
			}
			line = append(line, strings.Replace(arg, sessionFolder, folder, 1))
		}
		return start(t, "env", line...)
	}
	wantRole := func(p *process, leader, held string) {
		t.Helper()
		testutil.Until(t, patience, "the replica is ready, and says "+leader, func() bool {
			return get(p.address(), d.readyPath) == "ready\n" && get(p.address(), "/leader") == leader+"\n" &&
				strings.Contains(get(p.address(), d.metricsPath), "\ntenure_held "+held+"\n")
		})
	}
	leaderFolder, standbyFolder := t.TempDir(), t.TempDir()
	leader := startIn(leaderFolder, d.args)
	leader.await("wrote entry")
	standby := startIn(standbyFolder, d.args)
	wantRole(leader, "leader", "1")
	wantRole(standby, "not the leader", "0")
	signalEach(syscall.SIGTERM, descendants(leader.Process.Pid))
	leader.want(128+int(syscall.SIGTERM), "")
	standby.await("wrote entry")
	wantRole(standby, "leader", "1")

	endSession := startIn(standbyFolder, d.endSession)
	signalEach(syscall.SIGKILL, descendants(standby.Process.Pid))
	endSession.await("ended the session of")
	restarted := startIn(leaderFolder, d.args)
	restarted.await("wrote entry")
	testutil.Must(t, restarted.Process.Signal(syscall.SIGTERM))
	restarted.want(128+int(syscall.SIGTERM), "")
}

func TestGracePeriodsCoverTheShutdown(t *testing.T) {
	help := command{}.start(t, "help", "run")
	testutil.Must(t, help.result())
	killAfter, err := time.ParseDuration(regexp.MustCompile(`--kill-after duration .*\(default (\w+)\)`).FindStringSubmatch(help.output())[1])
	testutil.Must(t, err)
	const program, releaseAndClose = 15 * time.Second, 10 * time.Second // as the files and the page state
	for name, d := range map[string]deployment{manifestFile: readManifest(t), unitFile: readUnit(t)} {
		if needed := program + killAfter + releaseAndClose; d.grace <= needed {
			t.Errorf("%s allows %v to stop, want more than %v", name, d.grace, needed)
		}
	}
}

// needTools skips the test unless the programs are installed. .ci/run installs them for the long tests.
func needTools(t *testing.T, names ...string) {
	testutil.FullOnly(t)
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(err)
		}
	}
}

func TestSystemdAcceptsTheUnit(t *testing.T) {
	needTools(t, "systemd-analyze")
	tenure := child.WorkTree.Tenure(t)
	verify := func(unit string) string { // An unknown setting is only a warning, so the output counts.
		path := filepath.Join(t.TempDir(), "ledger.service")
		testutil.Must(t, os.WriteFile(path, []byte(strings.ReplaceAll(unit, "/usr/local/bin/tenure", tenure)), 0o644))
		p := start(t, "systemd-analyze", "verify", path)
		testutil.Must(t, p.result())
		return p.output()
	}
	unit := readFile(t, unitFile)
	if out := verify(unit); strings.Contains(out, "ledger.service") {
		t.Error(out)
	}
	if out := verify(strings.Replace(unit, "KillMode", "KilMode", 1)); !strings.Contains(out, "ledger.service") {
		t.Errorf("a misspelt setting is accepted: %s", out)
	}
}

func freeAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

// startKubernetes starts an API server without nodes, and returns a function that runs kubectl on it.
func startKubernetes(t *testing.T) (kubectl func(args ...string) *process) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.Must(t, err)
	encoded, err := x509.MarshalECPrivateKey(key)
	testutil.Must(t, err)
	keyFile := file(t, string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded})))
	folder, token := t.TempDir(), rand.Text()
	etcd, api := "http://"+freeAddress(t), freeAddress(t)
	start(t, "etcd", "--data-dir="+folder+"/etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls=http://127.0.0.1:0")
	host, port, _ := net.SplitHostPort(api)
	start(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address="+host, "--advertise-address="+host, "--secure-port="+port,
		"--endpoint-reconciler-type=none", "--cert-dir="+folder, "--token-auth-file="+file(t, token+",test,1,system:masters"),
		"--service-account-issuer=test", "--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile)
	access := []string{"--kubeconfig=" + file(t, ""), "--cache-dir=" + folder, "--server=https://" + api, "--token=" + token, "--certificate-authority=" + folder + "/apiserver.crt"}
	kubectl = func(args ...string) *process { return start(t, "kubectl", slices.Concat(access, args)...) }
	testutil.Await(t, patience, func() error {
		time.Sleep(500 * time.Millisecond)
		return kubectl("label", "--overwrite", "namespace", "default", "pod-security.kubernetes.io/warn=restricted").result()
	})
	return kubectl
}

func TestKubernetesAcceptsTheManifest(t *testing.T) {
	needTools(t, "kube-apiserver", "etcd", "kubectl")
	kubectl := startKubernetes(t)
	apply := func(manifest string) *process {
		return kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename", file(t, manifest))
	}
	manifest := readFile(t, manifestFile)
	apply(manifest).want(0, "deployment.apps/ledger created")
	apply(strings.Replace(manifest, "periodSeconds", "periodSecond", 1)).want(1, "unknown field")
	apply(strings.Replace(manifest, "runAsNonRoot: true", "runAsNonRoot: false", 1)).want(1, "PodSecurity")
}
