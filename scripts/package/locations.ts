/** Derives where a release is published from the address of its repository, in the layout of GitHub. */

export interface Locations {
  /** The files of one release, with the placeholder "{version}". */
  release: string;
  /** The files of the latest release. */
  latest: string;
  /** The container image, without a tag. */
  image: string;
}

/** `repository` is https://HOST/OWNER/NAME. */
export function locationsOf(repository: string): Locations {
  const { host, pathname } = new URL(repository);
  return {
    release: `${repository}/releases/download/v{version}`,
    latest: `${repository}/releases/latest/download`,
    // Other forges serve their registry on their own host.
    image: `${host === "github.com" ? "ghcr.io" : host}${pathname.toLowerCase()}`,
  };
}

/** Accepts the HTTPS and SSH addresses that a clone can have as its remote. Drops credentials. */
export function parseRepository(address: string): string | undefined {
  const web = /^https:\/\/(?:[^/@]*@)?([\w.-]+(?::\d+)?)\/(.+)$/;
  const ssh = /^(?:ssh:\/\/)?[\w.-]+@([\w.-]+)(?::\d+\/|[:/])(.+)$/;
  const [, host, path] = web.exec(address) ?? ssh.exec(address) ?? [];
  const name = path?.replace(/(\.git)?\/*$/, "");
  // The address is written into a shell script and YAML.
  return name !== undefined && /^[\w.-]+(\/[\w.-]+)+$/.test(name) ? `https://${host}/${name}` : undefined;
}
