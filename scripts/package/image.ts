/** Builds the container image without a container engine: an OCI archive with one layer for each architecture. */
import { createHash, hash } from "node:crypto";
import {
  chmodSync,
  createReadStream,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { basename, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { defaultPorts } from "#cluster/state/defaults.ts";
import { defaultDataDir, systemDirectories } from "#lib/host/paths.ts";
import { sha256OfFile } from "#release/download.ts";
import type { Architecture } from "#release/manifest.ts";
import project from "../../package.json" with { type: "json" };
import { stageLibrary } from "./archive-linker.ts";
import {
  fetchArchive,
  fetchContents,
  glibcMin,
  installDir,
  libraryDirectories,
  stageArchiveTree,
  triplets,
} from "./archive.ts";
import type { Bundled } from "./archive.ts";
import type { Build, Target } from "./build.ts";
import { filesBelow, linkOrCopy, replaceFile } from "./files.ts";
import { imageContents, imageLinks } from "./image-contents.ts";
import type { ImageContent } from "./image-contents.ts";
import { locationsOf } from "./locations.ts";
import { writeTar } from "./tar.ts";
import { writeTreeMetadata } from "./tree.ts";

interface Descriptor {
  mediaType: string;
  digest: string;
  size: number;
}

const mediaTypes = {
  index: "application/vnd.oci.image.index.v1+json",
  manifest: "application/vnd.oci.image.manifest.v1+json",
  config: "application/vnd.oci.image.config.v1+json",
  layer: "application/vnd.oci.image.layer.v1.tar+gzip",
};
const entryPoint = "/usr/local/bin/trivet-container";

export async function buildImage(build: Build, { directory, file }: Target): Promise<void> {
  const images = await Promise.all(build.architectures.map((each) => addImage(build, directory, each)));
  const manifests = images.map(({ architecture, config, layer }) => {
    const { manifest: mediaType } = mediaTypes;
    const manifest = addJson(directory, mediaType, { schemaVersion: 2, mediaType, config, layers: [layer] });
    return { ...manifest, platform: { os: "linux", architecture } };
  });
  const indexOf = (entries: object[]) => ({
    schemaVersion: 2,
    mediaType: mediaTypes.index,
    manifests: entries,
  });
  const name = imageName(build);
  // Docker and containerd read the first annotation, and Podman the second.
  const annotations = { "io.containerd.image.name": name, "org.opencontainers.image.ref.name": name };
  const image = { ...addJson(directory, mediaTypes.index, indexOf(manifests)), annotations };
  replaceFile(join(directory, "index.json"), JSON.stringify(indexOf([image])));
  replaceFile(join(directory, "oci-layout"), JSON.stringify({ imageLayoutVersion: "1.0.0" }));
  // Docker's classic image store reads only this list, and needs a tag for each architecture.
  const forDocker = images.map(({ architecture, config, layer }) => ({
    Config: blobPath("", config),
    Layers: [blobPath("", layer)],
    RepoTags: [`${name}-${architecture}`],
  }));
  replaceFile(join(directory, "manifest.json"), JSON.stringify(forDocker));
  await writeTar(build, directory, file, { compression: "none" });
}

export async function fetchImage(build: Build, architecture: Architecture): Promise<Bundled<ImageContent>[]> {
  await fetchArchive(build, architecture);
  return fetchContents(build, architecture, imageContents);
}

export function imageName({ repository, version }: Build): string {
  return `${repository === undefined ? "localhost/trivet" : locationsOf(repository).image}:${version}`;
}

async function addImage(
  build: Build,
  layout: string,
  architecture: Architecture,
): Promise<{ architecture: Architecture; config: Descriptor; layer: Descriptor }> {
  const root = mkdtempSync(join(build.workDir, "image-root-"));
  await stageRoot(build, root, architecture);
  const file = `${root}.tar.gz`;
  await writeTar(build, root, file, { compression: "gzip" });
  const uncompressed = createHash("sha256");
  await pipeline(createReadStream(file), createGunzip(), uncompressed);
  const config = addJson(layout, mediaTypes.config, {
    os: "linux",
    architecture,
    created: new Date(build.epochSeconds * 1000).toISOString(),
    config: runtimeConfig(build),
    rootfs: { type: "layers", diff_ids: [`sha256:${uncompressed.digest("hex")}`] },
  });
  const layer = {
    mediaType: mediaTypes.layer,
    digest: `sha256:${await sha256OfFile(file)}`,
    size: statSync(file).size,
  };
  renameSync(file, blobPath(layout, layer));
  return { architecture, config, layer };
}

function runtimeConfig({ repository, version }: Build): object {
  return {
    // Shims are orphans, and need an init process that reaps them.
    Entrypoint: ["/usr/bin/tini", "-s", "--", entryPoint],
    Env: [`PATH=${systemDirectories.join(":")}`, "HOME=/root"],
    ExposedPorts: { [`${defaultPorts.api}/tcp`]: {} },
    // containerd cannot put overlays on the container's own overlay.
    Volumes: { [defaultDataDir]: {} },
    Labels: {
      "org.opencontainers.image.title": "Trivet",
      "org.opencontainers.image.description": project.description,
      "org.opencontainers.image.version": version,
      "org.opencontainers.image.source": repository,
    },
  };
}

async function stageRoot(build: Build, root: string, architecture: Architecture): Promise<void> {
  const tree = join(root, installDir);
  const base = await fetchImage(build, architecture);
  const components = [
    ...(await stageArchiveTree(build, tree, architecture)),
    ...base.map((each) => each.component),
  ];
  writeTreeMetadata(build, tree, { kind: "image", architecture, glibcMin, components });
  await stageBaseSystem(build, root, architecture, base);
  const template = (name: string): Buffer => readFileSync(join(build.root, "packaging/image", name));
  for (const name of ["group", "os-release", "passwd"]) replaceFile(join(root, "etc", name), template(name));
  replaceFile(join(root, entryPoint), template("entrypoint"), 0o755);
  for (const path of ["root", "run", "tmp", "var/log", "var/tmp"])
    mkdirSync(join(root, path), { recursive: true });
  for (const path of ["tmp", "var/tmp"]) chmodSync(join(root, path), 0o1777);
  for (const [path, target] of Object.entries(imageLinks)) symlinkSync(target, join(root, path));
}

/** Stages glibc, the programs with their libraries, and the CA certificates. */
async function stageBaseSystem(
  build: Build,
  root: string,
  architecture: Architecture,
  base: readonly Bundled<ImageContent>[],
): Promise<void> {
  const { packages, patchelf } = await fetchArchive(build, architecture);
  const triplet = triplets[architecture];
  const libDir = join(root, "usr/lib", triplet);
  const linker = {
    patchelf,
    sources: libraryDirectories([...base, ...packages], triplet),
    libDir,
    glibcMin: "2.36",
  };
  const directoryOf = (name: string): string =>
    base.find(({ component }) => component.name === name)!.directory;
  const glibc = join(directoryOf("libc6"), "lib", triplet);
  for (const name of globSync("{ld-*,lib{c,dl,m,pthread,resolv,rt}.so.*}", { cwd: glibc })) {
    linkOrCopy(join(glibc, name), join(libDir, name));
    if (name.startsWith("ld-")) symlinkSync(join(triplet, name), join(root, "usr/lib", name));
  }
  for (const { content, directory } of base)
    for (const path of globSync(content.programs ?? [], { cwd: directory }))
      await stageLibrary(linker, realpathSync(join(directory, path)), join(root, "usr/bin", basename(path)));
  linkOrCopy(join(directoryOf("e2fsprogs"), "etc/mke2fs.conf"), join(root, "etc/mke2fs.conf"));
  const certificates = join(directoryOf("ca-certificates"), "usr/share/ca-certificates");
  const bundle = filesBelow(certificates).map(
    (path) => `${readFileSync(join(certificates, path), "utf8").trim()}\n`,
  );
  replaceFile(join(root, "etc/ssl/certs/ca-certificates.crt"), bundle.join(""));
}

function addJson(layout: string, mediaType: string, value: object): Descriptor {
  const content = Buffer.from(JSON.stringify(value));
  const descriptor = { mediaType, digest: `sha256:${hash("sha256", content)}`, size: content.length };
  replaceFile(blobPath(layout, descriptor), content);
  return descriptor;
}

function blobPath(layout: string, { digest }: Descriptor): string {
  return join(layout, "blobs", digest.replace(":", "/"));
}
