"""Debian's python3-kubernetes: typed calls, patches, watches, the dynamic client, leader election, YAML files.

Run by ../python-client.test.ts with KUBECONFIG set. It also runs the library's own tests of its dynamic client,
except those that need v1beta1 CRDs, which Kubernetes 1.22 removed.
"""
import json
import multiprocessing
import os
import sys
import tempfile
import threading
import time
import types
import unittest

from kubernetes import client, config, utils, watch
from kubernetes.client.rest import ApiException
from kubernetes.dynamic import DynamicClient
from kubernetes.leaderelection import electionconfig, leaderelection
from kubernetes.leaderelection.resourcelock.configmaplock import ConfigMapLock

NAMESPACE = "default"


def config_map(name, **data):
    return client.V1ConfigMap(metadata=client.V1ObjectMeta(name=name, labels={"of": "python"}), data=data)


def deployment(name):
    labels = {"app": name}
    container = client.V1Container(name="c", image="nginx", ports=[client.V1ContainerPort(container_port=80)])
    template = client.V1PodTemplateSpec(
        metadata=client.V1ObjectMeta(labels=labels), spec=client.V1PodSpec(containers=[container])
    )
    spec = client.V1DeploymentSpec(replicas=2, selector=client.V1LabelSelector(match_labels=labels), template=template)
    return client.V1Deployment(metadata=client.V1ObjectMeta(name=name), spec=spec)


class Typed(unittest.TestCase):
    def setUp(self):
        self.core = client.CoreV1Api()
        self.apps = client.AppsV1Api()

    def test_an_object_is_created_replaced_and_deleted(self):
        created = self.core.create_namespaced_config_map(NAMESPACE, config_map("typed", a="1"))
        created.data["a"] = "2"
        replaced = self.core.replace_namespaced_config_map("typed", NAMESPACE, created)
        self.assertEqual(replaced.data, {"a": "2"})
        with self.assertRaises(ApiException) as stale:
            self.core.replace_namespaced_config_map("typed", NAMESPACE, created)
        self.assertEqual(stale.exception.status, 409)
        self.core.delete_namespaced_config_map("typed", NAMESPACE, propagation_policy="Background")
        with self.assertRaises(ApiException) as missing:
            self.core.read_namespaced_config_map("typed", NAMESPACE)
        self.assertEqual((missing.exception.status, missing.exception.reason), (404, "Not Found"))

    def test_a_deployment_is_patched_scaled_and_becomes_available(self):
        self.apps.create_namespaced_deployment(NAMESPACE, deployment("web"))
        # A dict is sent as a strategic merge patch: containers are merged by name.
        patch = {"spec": {"template": {"spec": {"containers": [{"name": "c", "env": [{"name": "A", "value": "1"}]}]}}}}
        patched = self.apps.patch_namespaced_deployment("web", NAMESPACE, patch)
        container = patched.spec.template.spec.containers[0]
        self.assertEqual((container.image, container.env[0].value), ("nginx", "1"))
        # A list is sent as a JSON patch.
        operations = [{"op": "add", "path": "/metadata/labels", "value": {"a": "b"}}]
        self.assertEqual(self.apps.patch_namespaced_deployment("web", NAMESPACE, operations).metadata.labels, {"a": "b"})
        self.apps.patch_namespaced_deployment_scale("web", NAMESPACE, {"spec": {"replicas": 1}})
        seen = watch.Watch()
        for event in seen.stream(self.apps.list_namespaced_deployment, NAMESPACE, timeout_seconds=30):
            status = event["object"].status
            counts = {status.replicas, status.updated_replicas, status.available_replicas}
            if status.observed_generation == 3 and counts == {1}:
                seen.stop()
        pods = self.core.list_namespaced_pod(NAMESPACE, label_selector="app=web", field_selector="status.phase=Running")
        # Pods of earlier templates may still be terminating.
        staying = [pod for pod in pods.items if pod.metadata.deletion_timestamp is None]
        self.assertEqual(len(staying), 1)
        self.apps.delete_collection_namespaced_deployment(NAMESPACE, field_selector="metadata.name=web")
        self.assertEqual(self.apps.list_namespaced_deployment(NAMESPACE).items, [])

    def test_pages_join_to_the_whole_list(self):
        names = [f"page-{number}" for number in range(5)]
        for name in names:
            self.core.create_namespaced_config_map(NAMESPACE, config_map(name))
        found, token = [], None
        while token != "":
            page = self.core.list_namespaced_config_map(NAMESPACE, limit=2, _continue=token, label_selector="of=python")
            found += [item.metadata.name for item in page.items]
            token = page.metadata._continue or ""
        self.assertEqual([name for name in found if name.startswith("page-")], names)
        self.core.delete_collection_namespaced_config_map(NAMESPACE, label_selector="of=python")

    def test_a_watch_resumes_from_its_last_event(self):
        start = self.core.list_namespaced_config_map(NAMESPACE).metadata.resource_version
        seen, watcher = [], watch.Watch()

        def follow(count):
            stream = watcher.stream(
                self.core.list_namespaced_config_map,
                NAMESPACE,
                label_selector="watched=yes",
                resource_version=watcher.resource_version or start,
                timeout_seconds=30,
            )
            for event in stream:
                seen.append((event["type"], event["object"].data["n"]))
                if len(seen) == count:
                    watcher.stop()

        body = config_map("watched", n="1")
        body.metadata.labels = {"watched": "yes"}
        self.core.create_namespaced_config_map(NAMESPACE, body)
        follow(1)
        self.core.patch_namespaced_config_map("watched", NAMESPACE, {"data": {"n": "2"}})
        self.core.delete_namespaced_config_map("watched", NAMESPACE)
        watcher._stop = False
        follow(3)
        self.assertEqual(seen, [("ADDED", "1"), ("MODIFIED", "2"), ("DELETED", "2")])


class Dynamic(unittest.TestCase):
    def test_a_custom_resource_is_found_and_applied_once_it_is_defined(self):
        dynamic = DynamicClient(client.ApiClient())
        definitions = dynamic.resources.get(api_version="apiextensions.k8s.io/v1", kind="CustomResourceDefinition")
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        definitions.create(
            {
                "apiVersion": "apiextensions.k8s.io/v1",
                "kind": "CustomResourceDefinition",
                "metadata": {"name": "boats.python.example"},
                "spec": {
                    "group": "python.example",
                    "scope": "Namespaced",
                    "names": {"plural": "boats", "singular": "boat", "kind": "Boat"},
                    "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
                },
            }
        )
        boats = until(lambda: found(dynamic, api_version="python.example/v1", kind="Boat"))
        into = {"name": "b", "namespace": NAMESPACE}
        boat = {"apiVersion": "python.example/v1", "kind": "Boat", "metadata": {"name": "b"}, "spec": {"masts": 2}}
        applied = boats.server_side_apply(json.dumps(boat), **into, field_manager="first")
        self.assertEqual(applied.spec.masts, 2)
        boat["spec"]["masts"] = 3
        with self.assertRaises(ApiException) as conflict:
            boats.server_side_apply(json.dumps(boat), **into, field_manager="second")
        self.assertIn(b'conflict with \\"first\\": .spec.masts', conflict.exception.body)
        forced = boats.server_side_apply(json.dumps(boat), **into, field_manager="second", force_conflicts=True)
        self.assertEqual(forced.spec.masts, 3)
        boats.patch({"spec": {"masts": None}}, **into, content_type="application/merge-patch+json")
        self.assertIsNone(boats.get(**into).spec.masts)
        definitions.delete(name="boats.python.example")


class YamlFiles(unittest.TestCase):
    def test_every_document_of_a_file_is_created(self):
        text = """
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ConfigMap, metadata: {name: from-list}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: from-yaml}
spec:
  schedule: "0 0 1 1 *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: x}]}}}}
"""
        with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
            file.write(text)
            file.flush()
            utils.create_from_yaml(client.ApiClient(), file.name)
            with self.assertRaises(utils.FailToCreateError) as again:
                utils.create_from_yaml(client.ApiClient(), file.name)
        self.assertEqual([error.status for error in again.exception.api_exceptions], [409, 409])


class LeaderElection(unittest.TestCase):
    def test_a_second_candidate_takes_over_when_the_first_is_gone(self):
        first = multiprocessing.Process(target=campaign, args=("first", lambda: None), daemon=True)
        first.start()
        until(lambda: holder() == "first")
        elected = threading.Event()
        threading.Thread(target=campaign, args=("second", elected.set), daemon=True).start()
        first.kill()
        self.assertTrue(elected.wait(60))
        self.assertEqual(holder(), "second")


def campaign(name, when_leading):
    lock = ConfigMapLock("election", NAMESPACE, name)
    settings = electionconfig.Config(
        lock, lease_duration=4, renew_deadline=3, retry_period=1, onstarted_leading=when_leading, onstopped_leading=None
    )
    leaderelection.LeaderElection(settings).run()


def holder():
    try:
        lock = client.CoreV1Api().read_namespaced_config_map("election", NAMESPACE)
    except ApiException as error:
        if error.status == 404:
            return None
        raise
    record = lock.metadata.annotations["control-plane.alpha.kubernetes.io/leader"]
    return json.loads(record)["holderIdentity"]


def found(dynamic, **what):
    dynamic.resources.invalidate_cache()
    return next(iter(dynamic.resources.search(**what)), None)


def until(condition, seconds=30):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        value = condition()
        if value:
            return value
        time.sleep(0.1)
    raise AssertionError(f"not within {seconds} s")


def tests_of_the_library():
    """The library's tests get their configuration from a module that Debian omits, so provide it."""
    base = types.ModuleType("kubernetes.e2e_test.base")
    base.get_e2e_configuration = client.Configuration.get_default_copy
    package = types.ModuleType("kubernetes.e2e_test")
    package.base = base
    sys.modules.update({"kubernetes.e2e_test": package, "kubernetes.e2e_test.base": base})
    from kubernetes.dynamic import test_client

    for test in flatten(unittest.defaultTestLoader.loadTestsFromModule(test_client)):
        if "custom_resources" not in test.id():
            yield test


def flatten(suite):
    for each in suite:
        if isinstance(each, unittest.TestSuite):
            yield from flatten(each)
        else:
            yield each


def load_tests(loader, standard, pattern):
    config.load_kube_config(os.environ["KUBECONFIG"])
    standard.addTests(tests_of_the_library())
    return standard
