module front

go 1.27
