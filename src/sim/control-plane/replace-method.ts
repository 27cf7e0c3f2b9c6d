/** How a deliberate mistake gets into a real class. */

/** Until the returned function is called, all instances have the method that `wrong` makes of the right one. */
export function replaceMethod<T, K extends keyof T>(
  { prototype }: { prototype: T },
  name: K,
  wrong: (right: T[K]) => T[K],
): () => void {
  const right = prototype[name];
  prototype[name] = wrong(right);
  return () => {
    prototype[name] = right;
  };
}
