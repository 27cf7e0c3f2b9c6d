/* Prints the addresses of a name, as `getent ahosts` does for glibc. */
#include <netdb.h>
#include <stdio.h>

int main(int argc, char **argv) {
  struct addrinfo *found, hints = {.ai_socktype = SOCK_STREAM};
  if (argc != 2 || getaddrinfo(argv[1], NULL, &hints, &found) != 0) return 2;
  for (char text[64]; found != NULL; found = found->ai_next)
    if (getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) == 0) puts(text);
  return 0;
}
