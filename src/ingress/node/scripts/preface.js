// Distinguishes HTTP/2 from HTTP/1.1 by the first bytes of a plaintext connection. nginx before 1.25 supports only one
// of these protocols per plaintext port.

function sniff(session) {
  session.on("upload", (data, flags) => {
    if (data.length < 4 && !flags.last) return;
    session.variables.trivet_protocol = data.startsWith("PRI ") ? "h2" : "h1";
    session.done();
  });
}

export default { sniff };
