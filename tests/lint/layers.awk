# Reads core/LAYERS. With out=make prints `allowed_FOLDER := …` lines for the Makefile, else
# `FOLDER ALLOWED` lines. A folder is GROUP/NAME, and may use itself.
/^groups:/ {
    for (i = 2; i <= NF; i++)
        if ($i == "<") level++
        else level_of[$i] = level + 0
}
/^rank:/ {
    for (i = 2; i <= NF; i++) emit($i, below)
    for (i = 2; i <= NF; i++) below = below " " $i
    for (i = 2; i <= NF; i++) upto[$i] = below
    top = $2
}
/^on [a-z_\/]+:/ {
    sub(/:$/, "", $2)
    for (i = 3; i <= NF; i++) { emit($i, upto[$2]); side = side " " $i }
}
function emit(name, list) { names[++count] = name; lists[name] = list }
function group(folder) { sub(/\/.*/, "", folder); return folder }
END {
    lists[top] = lists[top] side
    for (i = 1; i <= count; i++) {
        line = names[i]
        own = group(line)
        if (!(own in level_of)) continue
        n = split(lists[names[i]], used, " ")
        for (j = 1; j <= n; j++) {
            other = group(used[j])
            if (other == own || (other in level_of && level_of[other] < level_of[own])) line = line " " used[j]
        }
        print (out == "make" ? "allowed_" names[i] " := " line : names[i] " " line)
    }
}
