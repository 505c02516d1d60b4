/* Between the parser, the compiler and the matcher of regular expressions. */
#ifndef CEL_REGEX_REGEX_INT_H
#define CEL_REGEX_REGEX_INT_H

#include "kube/cel/regex/regex.h"
#include "kube/cel/regex/regex_class.h"

#define REGEX_NO_CHAR UINT32_MAX

enum regex_op {
    RE_CHAR,    /* c */
    RE_ANY_BUT, /* c */
    RE_CLASS,   /* set */
    RE_SPLIT,   /* next, then other */
    RE_ASSERT,  /* assertion */
    RE_OPEN,    /* group */
    RE_CLOSE,   /* group */
    RE_MATCH,
};

enum regex_assertion {
    RE_BEGIN_TEXT,
    RE_END_TEXT,
    RE_BEGIN_LINE,
    RE_END_LINE,
    RE_WORD,
    RE_NO_WORD,
};

struct regex_inst {
    enum regex_op op;
    uint32_t next;
    union {
        uint32_t c, other, group;
        enum regex_assertion assertion;
        const struct regex_class *set;
    };
};

struct regex {
    const char *nonportable;
    uint32_t start, count;
    struct regex_inst program[];
};

enum regex_node_kind { NODE_INST, NODE_CHAIN, NODE_CHOICE, NODE_CAPTURE, NODE_REPEAT };

struct regex_repeat {
    int min, max; /* max -1: no end */
    bool lazy;
};

struct regex_node {
    enum regex_node_kind kind;
    bool nullable; /* it can match the empty string */
    unsigned height;
    unsigned copies;             /* the largest product of nested repeat counts */
    uint64_t size;               /* bounds its instructions, and the work to emit them */
    struct regex_node *last;     /* of its parts */
    struct regex_node *previous; /* among the parts of a chain or choice */
    union {
        struct regex_inst inst;
        struct regex_node *first; /* of a chain or choice */
        uint32_t group;
        struct regex_repeat repeat;
    };
};

struct regex_lexer;

/* The tree is in scratch. NULL: the lexer has the error. */
const struct regex_node *regex_parse(struct regex_lexer *x, struct arena *scratch);
/* REGEX_NO_CHAR at the end; a malformed byte is U+FFFD. */
uint32_t regex_char_at(struct str s, size_t at, size_t *ret_length);

#endif
