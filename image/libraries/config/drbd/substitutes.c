/*
 * In place of the files that drbd-utils generates, and of libc's resolver (../../unlinked). Without
 * the scanner, the build needs no flex, and drbdmeta lacks only restore-md and verify-dump.
 */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>

FILE *yyin;
int yylineno;

const char *drbd_buildtag(void)
{
    return "built for Keelson";
}

int yylex(void)
{
    fputs("this build of drbdmeta cannot read dumps\n", stderr);
    exit(1);
}

void yyrestart(FILE *input_file)
{
}

int my_yy_unscaned_characters(void)
{
    return 0;
}

struct hostent *gethostbyname(const char *name)
{
    return NULL;
}

/* drbdsetup asks only for an IPv6 address as text. */
int getnameinfo(const struct sockaddr *address, socklen_t length, char *host, socklen_t host_size,
                char *service, socklen_t service_size, int flags)
{
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
    return inet_ntop(AF_INET6, &v6->sin6_addr, host, host_size) ? 0 : EAI_OVERFLOW;
}
