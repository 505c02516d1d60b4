/* nghttp2's memory is base/mem's: for sessions of servers (http2.c) and clients (grpc_client.c). */
#ifndef WIRE_HTTP_HTTP2_MEM_H
#define WIRE_HTTP_HTTP2_MEM_H

#include <nghttp2/nghttp2.h>

nghttp2_mem http2_mem(void); /* a session copies it */

#endif
