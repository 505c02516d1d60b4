"""Generates regular expressions, valid and invalid, and texts for them."""

import random

UNUSUAL = "ABkKsS019_- \n\t\v\0\x7f]{}:,\u212a\u017féÉßẞσςΣµǅİı\u0345ι世€\u200b\u0378\ufffd\U00010400\U0010ffff"
ESCAPES = r"\d \D \s \S \w \W \. \_ \- \\ \] \a \f \n \t \v \0 \12 \141 \777 \x61 \xE9 \x{212a} \x{00061} \x{d800} \x{10FFFF} \pL \PC \pn".split()
POSIX = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit".split()
REPEATS = "* * * + + + ? ? {0} {1} {2} {0,} {1,} {2,} {0,1} {0,2} {1,3}".split()
GROUPS = "( ( ( (?: (?: (?: (?i: (?-i: (?sm: (?U: (?i-sU: (?P<n> (?<_1>".split()
EMPTY = r"^ $ \A \z \b \B (?i) (?i) (?m) (?s) (?U) (?-i) (?) \Q\E".split()
DAMAGE = (r"( ) [ ] { } | * + ? \ ^ - : , < > (? (?P (?P< (?< (?= (?<! (?- (?-: [: :] [^ \p \p{ \x \x{ \x{110000} \Q \E \C \Z \1 \8 \é "
          r"{01} {,2} {2,1} {40} {1000} {1001} {1,99999999999}").split() + ["", "\udcff"]


class Generator(random.Random):
    def __init__(self, seed: int, classes: list[str]) -> None:
        super().__init__(seed)
        self.classes = classes
        self.variety = self.choice([0, .2, .8])  # with few characters, the structure decides the match

    def char(self) -> str:
        if self.random() >= self.variety:
            return self.choice("aab")
        return self.choice(UNUSUAL) if self.random() < .8 else chr(self.choice([self.randrange(128, 0x3000), self.randrange(0xe000, 0x20000)]))

    def escape(self) -> str:
        name = self.choice(self.choice([self.classes, self.classes[:40]]))
        name = self.choice([name, name, name.lower(), name.upper(), name.replace("_", " "), "^" + name])
        return self.choice([self.choice(ESCAPES), f"\\{self.choice('pP')}{{{name}}}"])

    def member(self) -> str:
        return self.choice([self.char(), self.escape(), "-".join(sorted([self.char(), self.char()])),
                            f"[:{self.choice(['', '^'])}{self.choice(POSIX)}:]"])

    def atom(self, depth: int) -> str:
        if depth and self.random() < .5:
            return self.choice(GROUPS) + self.expression(depth - 1) + ")"
        if self.random() > self.variety + .1:
            return self.char()
        members = "".join(self.member() for _ in range(self.randint(1, 3)))
        return self.choice([".", self.choice(EMPTY), self.escape(), f"[{members}]", f"[^{members}]", f"\\Q{self.char()}{self.choice(DAMAGE)}\\E"])

    def item(self, depth: int) -> str:
        return self.atom(depth) + self.choice(["", self.choice(REPEATS) + self.choice(["", "", "?"])])

    def expression(self, depth: int) -> str:
        return "|".join("".join(self.item(depth) for _ in range(self.choice([0, 1, 1, 1, 2, 3]))) for _ in range(self.choice([1, 1, 1, 2, 3])))

    def large(self) -> str:
        n = self.choice([30, 190, 998, 999, 1000, 4000])
        return self.choice(["(" * n + "a" + ")" * n, "(?:b" * n + ")" * n, "(?:" * n + "a" + ")?" * n, f"(?:{'a' * n}){{1000}}", r"\pL?" * n])

    def pattern(self) -> str:
        if self.random() < .0005:
            return self.large()
        pattern = self.choice(["", "", "(?i)"]) + self.expression(self.randrange(4))
        while self.random() < .25:
            at = self.randint(0, len(pattern))
            pattern = pattern[:at] + self.choice(DAMAGE) + pattern[at + self.choice([0, 0, 1, 1000]):]
        return pattern

    def text(self, pattern: str) -> str:
        own = pattern + pattern.swapcase() + "\udc80"
        return "".join(self.choice(own) if self.random() < self.variety / 3 else self.char() for _ in range(self.randrange(16)))
